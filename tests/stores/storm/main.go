// The clients of test_storm.py: `storm fill|bystander|loads PLAN`, with the plan in JSON. Each prints
// its result as a last line of JSON; the latter two run until SIGTERM. It is built with the module in
// tests/etcd/versions/3.5.36.
package main

import (
	"context"
	"encoding/json"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

type member struct {
	// Where it serves etcd's API, its own, and its metrics.
	Etcd, Client, HTTP string
}

var plan struct {
	Seed uint64
	// The leader comes first. The third is the one that the test stops for a while.
	Members []member
	// The keys below `undone` and below `overwritten`. A fill writes those from Filled on.
	ValueBytes, Keys, Filled, UndonePercent int
	Loads                                   []string
	Quorate, Etcdctl, Folder                string
	// The address of a bystander.
	From string
}

func main() {
	check(json.Unmarshal([]byte(os.Args[2]), &plan))
	must(rand.NewChaCha8([32]byte{}).Read(noise))
	stopped, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	parts := map[string]func(context.Context) any{"fill": fill, "bystander": standBy, "loads": rage}
	check(json.NewEncoder(os.Stdout).Encode(parts[os.Args[1]](stopped)))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func atOnce(count int, work func(number int)) {
	var all sync.WaitGroup
	for number := range count {
		all.Go(func() { work(number) })
	}
	all.Wait()
}

// False if the context has ended.
func pause(ctx context.Context, length time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(length):
	}
	return ctx.Err() == nil
}
