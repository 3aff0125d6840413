// The keys of the storm, and how they are first written.
package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	bulk        = "bulk/"
	undone      = bulk + "undone/"
	overwritten = bulk + "overwritten/"
	txnOps      = 128
)

// A few keys that many clients overwrite.
type hot struct {
	prefix           string
	keys, valueBytes int
}

var (
	small  = hot{"small/", txnOps, 100}
	medium = hot{"medium/", 8, 100_000}
	large  = hot{"large/", txnOps, 11_000}
	// Values are cut from it, so that no backup or snapshot gets smaller by compression.
	noise = make([]byte, 16<<20)
)

func value(length int) []byte {
	return noise[rand.IntN(len(noise)-length):][:length]
}

func (h hot) key(number int) []byte {
	return fmt.Appendf(nil, "%s%03d", h.prefix, number%h.keys)
}

func (h hot) put(number int) []byte {
	return frame(&pb.PutRequest{Key: h.key(number), Value: value(h.valueBytes)})
}

func (h hot) putAll() []byte {
	return puts(0, h.keys, h.key, h.valueBytes)
}

func bulkKey(number int) []byte {
	if number%100 < plan.UndonePercent {
		return fmt.Appendf(nil, "%s%08d", undone, number)
	}
	return fmt.Appendf(nil, "%s%08d", overwritten, number)
}

// After the last key comes the first again.
func bulkKeyUnder(prefix string) func(int) []byte {
	return func(number int) []byte {
		if key := bulkKey(number % plan.Keys); bytes.HasPrefix(key, []byte(prefix)) {
			return key
		}
		return nil
	}
}

func bulkBatch() int {
	return min(txnOps, max(1, (1<<20)/plan.ValueBytes))
}

// One transaction. Numbers without a key are left out.
func puts(from, to int, key func(int) []byte, valueBytes int) []byte {
	var txn pb.TxnRequest
	for number := from; number < to; number++ {
		if put := (pb.PutRequest{Key: key(number), Value: value(valueBytes)}); put.Key != nil {
			request := &pb.RequestOp_RequestPut{RequestPut: &put}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: request})
		}
	}
	return frame(&txn)
}

func under(prefix string) *pb.RangeRequest {
	end := clientv3.GetPrefixRangeEnd(prefix)
	return &pb.RangeRequest{Key: []byte(prefix), RangeEnd: []byte(end)}
}

func fill(ctx context.Context) any {
	leader := must(dial(ctx, plan.Members[0].Etcd, "127.0.0.1", grpc))
	write := func(request []byte) {
		for try := 1; ; try++ {
			err := leader.call(ctx, txnPath, request)
			if err == nil {
				return
			}
			if try == 20 {
				log.Fatal(err)
			}
			pause(ctx, 200*time.Millisecond)
		}
	}
	if plan.Filled == 0 {
		for _, keys := range []hot{small, medium, large} {
			write(keys.putAll())
		}
	}
	var batches atomic.Int64
	atOnce(8, func(int) {
		for {
			from := plan.Filled + int(batches.Add(1)-1)*bulkBatch()
			if from >= plan.Keys {
				return
			}
			write(puts(from, min(plan.Keys, from+bulkBatch()), bulkKey, plan.ValueBytes))
		}
	})
	return plan.Keys
}
