// A client as well-behaved as a Milvus, with etcd's own library: a lease, and small overwrites.
package main

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	grpcgo "google.golang.org/grpc"
)

const leaseSeconds = 10

func standBy(stopped context.Context) any {
	own := grpcgo.WithContextDialer(func(ctx context.Context, to string) (net.Conn, error) {
		return dialer(plan.From).DialContext(ctx, "tcp", to)
	})
	client := must(clientv3.New(clientv3.Config{
		Endpoints:   []string{plan.Members[0].Etcd},
		Logger:      zap.NewNop(),
		DialOptions: []grpcgo.DialOption{own},
	}))
	key, began := "bystander/"+plan.From, time.Now()
	lease := must(client.Grant(stopped, leaseSeconds)).ID
	terms := map[uint64]bool{}
	failures, slowest, writes := []string{}, time.Duration(0), 0
	overwrite := func() {
		ctx, cancel := context.WithTimeout(context.Background(), leaseSeconds*time.Second)
		defer cancel()
		sent := time.Now()
		// It fails once the lease is gone.
		answer, err := client.Put(ctx, key, string(value(100)), clientv3.WithLease(lease))
		took := time.Since(sent)
		writes, slowest = writes+1, max(slowest, took)
		if err == nil {
			terms[answer.Header.RaftTerm] = true
		}
		if err != nil || (took >= 2*time.Second && os.Getenv("LAB_JUDGE_SPEED") != "0") {
			failures = append(failures, fmt.Sprintf("the put at %.0f s took %.1f s, with the error %v",
				sent.Sub(began).Seconds(), took.Seconds(), err))
		}
	}
	renewals := must(client.KeepAlive(context.Background(), lease))
	go func() {
		for range renewals {
		}
	}()
	overwrite()
	fmt.Println("stands by")
	for pause(stopped, 100*time.Millisecond) {
		overwrite()
	}
	return map[string]any{
		"writes": writes, "slowest_ms": slowest.Milliseconds(), "failures": failures,
		"terms": slices.Sorted(maps.Keys(terms)),
	}
}
