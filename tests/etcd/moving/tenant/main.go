// A tenant on etcd's Go client: `tenant ENDPOINT USER PASSWORD FOREIGN_PREFIX`. It uses the keys
// under its name, keeps asking for the foreign ones, and prints what happens, a line each.
// Without a user it only asks. It is built with the module in versions/3.5.36.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	pause    = 50 * time.Millisecond
	patience = 30 * time.Second
	leaseTTL = 30
)

func must[T any](value T, err error) T {
	if err != nil {
		fault(err)
	}
	return value
}

func fault(what ...any) {
	fmt.Println("fault", what)
	os.Exit(1)
}

func repeat(step func(context.Context)) {
	for ; ; time.Sleep(pause) {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		step(ctx)
		cancel()
	}
}

func isDenial(err error) bool {
	text := fmt.Sprint(err)
	return strings.Contains(text, "permission denied") || strings.Contains(text, "name is empty")
}

func write(client *clientv3.Client, own string) {
	number := 0
	repeat(func(ctx context.Context) {
		number++
		key := fmt.Sprint(own, number)
		if answer, err := client.Put(ctx, key, key); err == nil {
			fmt.Println("put", answer.Header.Revision, key)
		} else if isDenial(err) || strings.Contains(err.Error(), "authentication failed") {
			fault("its own put was refused", err)
		}
	})
}

// As Milvus does, it reads anew after a compaction, and gives up at any other error.
func watch(client *clientv3.Client, own string) {
	for ctx := context.Background(); ; {
		listed := must(client.Get(ctx, own, clientv3.WithPrefix()))
		for _, pair := range listed.Kvs {
			fmt.Println("listed", pair.ModRevision, string(pair.Key))
		}
		from := clientv3.WithRev(listed.Header.Revision + 1)
		for answer := range client.Watch(ctx, own, clientv3.WithPrefix(), from) {
			if answer.CompactRevision != 0 {
				fmt.Println("compacted")
			} else if answer.Err() != nil {
				fault("its own watch ended", answer.Err())
			}
			for _, event := range answer.Events {
				fmt.Println("event", event.Kv.ModRevision, string(event.Kv.Key))
			}
		}
	}
}

func renew(client *clientv3.Client, own string) {
	ctx := context.Background()
	lease := must(client.Grant(ctx, leaseTTL)).ID
	must(client.Put(ctx, own+"session", "", clientv3.WithLease(lease)))
	for range must(client.KeepAlive(ctx, lease)) {
		fmt.Println("renewed")
	}
	fault("its lease is gone")
}

func neverAllowed(name string, ask func(context.Context) error) {
	repeat(func(ctx context.Context) {
		if err := ask(ctx); err == nil {
			fault("allowed on foreign keys:", name)
		} else if isDenial(err) {
			fmt.Println("denied-" + name)
		}
	})
}

func main() {
	user, foreign := os.Args[2], os.Args[4]
	fmt.Println("started")
	client := must(clientv3.New(clientv3.Config{
		Endpoints: os.Args[1:2], Username: user, Password: os.Args[3], Logger: zap.NewNop(),
	}))
	if user != "" {
		go write(client, user+"/")
		go watch(client, user+"/")
		go renew(client, user+"/")
	}
	go neverAllowed("get", func(ctx context.Context) error {
		_, err := client.Get(ctx, foreign, clientv3.WithPrefix())
		return err
	})
	go neverAllowed("put", func(ctx context.Context) error {
		_, err := client.Put(ctx, foreign+"intruder", "")
		return err
	})
	neverAllowed("watch", func(ctx context.Context) error {
		watcher := clientv3.NewWatcher(client)
		defer watcher.Close()
		if answer, isOpen := <-watcher.Watch(ctx, foreign, clientv3.WithPrefix()); isOpen {
			return answer.Err()
		}
		return context.Canceled
	})
}
