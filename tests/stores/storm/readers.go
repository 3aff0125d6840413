// Loads that read and watch, and mostly do not take what they have asked for.
package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func init() {
	loads["stalled-readers"] = stalledReaders
	loads["stalled-snapshots"] = stalledSnapshots
	loads["sorted-ranges"] = sortedRanges
	loads["read-transactions"] = readTransactions
	loads["json-ranges"] = jsonRanges
	loads["idle-connections"] = idleConnections
	loads["json-watchers"] = jsonWatchers
	loads["grpc-watchers"] = grpcWatchers
	loads["many-watches"] = manyWatches
	loads["event-watchers"] = eventWatchers
	loads["scrapes"] = scrapes
}

func (w wave) noteStall(_ *http.Response, err error) bool {
	return w.note(err)
}

// One after the other, so that each has another state.
func (w wave) stallInTurn(path string, request []byte) {
	w.clients(15, 5, []protocol{narrowGrpc, deafGrpc}[w.draw.IntN(2)], func(c *connection, at int) {
		if pause(w, time.Duration(at)*2*time.Second) {
			w.noteStall(c.stall(w, path, bytes.NewReader(request)))
		}
	})
	w.hold()
}

func stalledReaders(l *load) {
	l.waves(35*time.Second, 0, func(w wave) { w.stallInTurn(rangePath, frame(under(bulk))) })
}

func stalledSnapshots(l *load) {
	l.waves(35*time.Second, 0, func(w wave) {
		w.stallInTurn("/etcdserverpb.Maintenance/Snapshot", frame(&pb.SnapshotRequest{}))
	})
}

func sortedRanges(l *load) {
	l.waves(20*time.Second, 5*time.Second, func(w wave) {
		w.clients(20, 10, narrowGrpc, func(c *connection, number int) {
			request := under(bulk)
			request.SortOrder = pb.RangeRequest_DESCEND
			request.SortTarget = pb.RangeRequest_SortTarget(number % 5)
			request.Limit = int64(number % 2 * 10)
			w.noteStall(c.stall(w, rangePath, bytes.NewReader(frame(request))))
		})
		pause(w, 3*time.Second)
	})
}

func readTransactions(l *load) {
	var txn pb.TxnRequest
	for range txnOps {
		read := &pb.RequestOp_RequestRange{RequestRange: under(large.prefix)}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: read})
	}
	l.waves(10*time.Second, 3*time.Second, func(w wave) {
		w.clients(20, 10, narrowGrpc, func(c *connection, _ int) {
			w.noteStall(c.stall(w, txnPath, bytes.NewReader(frame(&txn))))
		})
		w.hold()
	})
}

// So many clients of the JSON gateway ask, and never read.
func stallJSON(l *load, clients int, path string, request any) {
	text := must(json.Marshal(request))
	l.waves(20*time.Second, time.Second, func(w wave) {
		w.clients(clients, 10, gateway, func(c *connection, _ int) {
			w.noteStall(c.stall(w, path, bytes.NewReader(text)))
		})
		w.hold()
	})
}

func jsonRanges(l *load) {
	stallJSON(l, 20, "/v3/kv/range", under(bulk))
}

func jsonWatchers(l *load) {
	stallJSON(l, 300, "/v3/watch", map[string]any{"create_request": under(medium.prefix)})
}

func watch(prefix string) []byte {
	keys := under(prefix)
	create := &pb.WatchCreateRequest{Key: keys.Key, RangeEnd: keys.RangeEnd, PrevKv: true}
	return frame(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
}

func grpcWatchers(l *load) {
	l.waves(20*time.Second, time.Second, func(w wave) {
		w.clients(400, 10, narrowGrpc, func(c *connection, number int) {
			prefix := []string{medium.prefix, large.prefix, bulk}[number%3]
			w.noteStall(c.stall(w, watchPath, thenSilence(w, watch(prefix))))
		})
		w.hold()
	})
}

func manyWatches(l *load) {
	requests := bytes.Repeat(watch("quiet/"), 10_000)
	l.waves(20*time.Second, time.Second, func(w wave) {
		w.clients(10, 10, grpc, func(c *connection, _ int) {
			if answer, err := c.stall(w, watchPath, thenSilence(w, requests)); w.note(err) {
				io.Copy(io.Discard, answer.Body)
			}
		})
	})
}

// Up to the default of `limits.connections`, from one address or from many, 1,000 a second.
func idleConnections(l *load) {
	request := watch("quiet/")
	l.waves(40*time.Second, time.Second, func(w wave) {
		addresses := []int{1, 50}[l.draw.IntN(2)]
		var all sync.WaitGroup
		for number := 0; number < 12_288 && (number%20 > 0 || pause(w, 20*time.Millisecond)); number++ {
			all.Go(func() {
				c := w.connect(w.Etcd, number%addresses, grpc)
				if c != nil && !w.noteStall(c.stall(w, watchPath, thenSilence(w, request))) {
					c.Close()
				}
			})
		}
		all.Wait()
		w.hold()
	})
}

// Streams of Quorate's own events, from the oldest on.
func eventWatchers(l *load) {
	request := frame(fields{}.number(1, 0))
	l.waves(20*time.Second, time.Second, func(w wave) {
		atOnce(100, func(number int) {
			if c := w.connect(w.Client, number%10, narrowGrpc); c != nil {
				w.noteStall(c.stall(w, "/quorate.v1.EventService/Watch", bytes.NewReader(request)))
			}
		})
		w.hold()
	})
}

func scrapes(l *load) {
	l.waves(10*time.Second, 3*time.Second, func(w wave) {
		atOnce(50, func(int) {
			_, err := fetch(w.HTTP, w.address(0), "/metrics", 10*time.Second)
			w.note(err)
		})
	})
}
