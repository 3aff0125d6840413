// Loads that write: keys, leases and locks, and the channels and segments of Quorate's own API.
package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
)

const grantPath = "/etcdserverpb.Lease/LeaseGrant"

func init() {
	loads["large-writes"] = largeWrites
	loads["small-writes"] = flood(small, 64, 30*time.Millisecond)
	loads["medium-writes"] = flood(medium, 32, 400*time.Millisecond)
	loads["overwrites"] = overwrites
	loads["new-keys"] = newKeys
	loads["many-calls"] = manyCalls
	loads["half-sent"] = halfSent
	loads["leases"] = leases
	loads["locks"] = locks
	loads["channels"] = channels
	loads["segments"] = segments
}

func largeWrites(l *load) {
	request := large.putAll()
	l.waves(20*time.Second, 8*time.Second, func(w wave) {
		w.clients(200, 20, grpc, func(c *connection, _ int) { w.note(c.call(w, txnPath, request)) })
	})
}

func flood(keys hot, clients int, every time.Duration) func(*load) {
	return func(l *load) {
		l.waves(10*time.Second, 0, func(w wave) {
			w.clients(clients, 8, grpc, func(c *connection, _ int) {
				w.repeat(every, func() error { return c.call(w, putPath, keys.put(rand.Int())) })
			})
		})
	}
}

// Goes through all keys, so that whoever holds an old state soon holds a whole copy.
func overwrites(l *load) {
	var batches atomic.Int64
	key, batch := bulkKeyUnder(overwritten), min(bulkBatch(), plan.Keys)
	// Together at most 32 MiB or 20,000 keys a second.
	every := max(time.Duration(batch*plan.ValueBytes)*120, time.Duration(batch)*200*time.Microsecond)
	l.waves(10*time.Second, 0, func(w wave) {
		w.clients(4, 4, grpc, func(c *connection, _ int) {
			w.repeat(every, func() error {
				from := int(batches.Add(1)) * batch
				return c.call(w, txnPath, puts(from, from+batch, key, plan.ValueBytes))
			})
		})
	})
}

func newKeys(l *load) {
	key := func(int) []byte { return fmt.Appendf(nil, "new/%016x", rand.Uint64()) }
	l.waves(10*time.Second, 0, func(w wave) {
		w.clients(4, 4, grpc, func(c *connection, _ int) {
			w.repeat(200*time.Millisecond, func() error {
				return c.call(w, txnPath, puts(0, txnOps, key, 1000))
			})
		})
	})
}

func manyCalls(l *load) {
	read := frame(&pb.RangeRequest{Key: medium.key(0)})
	write := frame(&pb.PutRequest{Key: large.key(0), Value: value(large.valueBytes)})
	l.waves(15*time.Second, 4*time.Second, func(w wave) {
		w.clients(1, 1, grpc, func(c *connection, _ int) {
			atOnce(1000, func(int) {
				atOnce(2, func(kind int) {
					w.note(c.call(w, [...]string{rangePath, putPath}[kind], [...][]byte{read, write}[kind]))
				})
			})
		})
	})
}

func halfSent(l *load) {
	binary := large.putAll()
	text := append([]byte(`{"key":"aw==","value":"`), bytes.Repeat([]byte("A"), len(binary))...)
	l.waves(15*time.Second, 2*time.Second, func(w wave) {
		spoken, path, request := grpc, txnPath, binary
		if l.draw.IntN(2) == 0 {
			spoken, path, request = gateway, "/v3/kv/put", text
		}
		w.clients(300, 30, spoken, func(c *connection, _ int) {
			w.note(drain(c.open(w, path, thenSilence(w, request[:len(request)-100]))))
		})
	})
}

// They also expire in numbers, during the storm and after it.
func leases(l *load) {
	request := frame(&pb.LeaseGrantRequest{TTL: 30})
	l.waves(10*time.Second, 0, func(w wave) {
		w.clients(32, 8, grpc, func(c *connection, _ int) {
			w.repeat(16*time.Millisecond, func() error { return c.call(w, grantPath, request) })
		})
	})
}

// One caller gets each lock, and the others wait.
func locks(l *load) {
	l.waves(15*time.Second, 2*time.Second, func(w wave) {
		request := frame(fields{}.bytes(1, fmt.Appendf(nil, "lock/%d", rand.Int())))
		w.clients(10, 10, grpc, func(c *connection, _ int) {
			atOnce(50, func(int) { w.note(c.call(w, "/v3lockpb.Lock/Lock", request)) })
		})
	})
}

// A message for which the module has no Go code.
type fields []byte

func (f fields) Marshal() ([]byte, error) { return f, nil }

func (f fields) bytes(field protowire.Number, content []byte) fields {
	return protowire.AppendBytes(protowire.AppendTag(f, field, protowire.BytesType), content)
}

func (f fields) number(field protowire.Number, content uint64) fields {
	return protowire.AppendVarint(protowire.AppendTag(f, field, protowire.VarintType), content)
}

// Four clients of the leader, since the others do not forward the writes of Quorate's own API.
func announce(l *load, path string, every time.Duration, request func(serial uint64) fields) {
	var serial atomic.Uint64
	l.waves(10*time.Second, 0, func(w wave) {
		atOnce(4, func(address int) {
			if c := w.connect(plan.Members[0].Client, address, grpc); c != nil {
				w.repeat(every, func() error { return c.call(w, path, frame(request(serial.Add(1)))) })
			}
		})
	})
}

func channels(l *load) {
	announce(l, "/quorate.v1.ChannelService/WatchChannels", 150*time.Millisecond,
		func(serial uint64) (request fields) {
			for number := range 16 {
				name := fmt.Appendf(nil, "storm-%d_%d", serial, number)
				request = request.bytes(2, fields{}.bytes(1, name).number(2, 1).bytes(4, value(60_000)))
			}
			return request
		})
}

// Each call makes a collection with as many segments as one call may have.
func segments(l *load) {
	const count = 10_000
	announce(l, "/quorate.v1.CollectionService/PutCatalog", time.Second, func(serial uint64) fields {
		id, name := serial+1, fmt.Appendf(nil, "import-%d", serial)
		partition := fields{}.number(1, id).bytes(2, name)
		collection := fields{}.number(1, id).bytes(2, name).bytes(8, partition).bytes(9, name)
		change := fields{}.number(1, id)
		for number := range uint64(count) {
			segment := fields{}.number(1, id*count+number).number(2, id).bytes(3, name)
			change = change.bytes(2, segment.number(4, 1000).number(5, 1<<20))
		}
		return fields{}.bytes(2, fields{}.bytes(2, collection)).bytes(2, fields{}.bytes(5, change))
	})
}
