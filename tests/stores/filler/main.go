// A client that fills the store, and then keeps overwriting it: `filler ENDPOINTS VALUE_BYTES`. It
// holds a lease and a watch throughout. SIGTERM ends the overwrites; it then checks that nothing is
// lost, and that a delete makes room. It is built with the module in tests/etcd/versions/3.5.36.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	prefix   = "filler/"
	writers  = 8
	leaseTTL = 60
	attempt  = 30 * time.Second
)

var background = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

type filler struct {
	client            *clientv3.Client
	valueBytes, batch int
	repeated          atomic.Int64
}

// Repeats a write that was not answered, since the test stops members. False: there is no room.
func (f *filler) write(writer, number int) bool {
	puts := make([]clientv3.Op, f.batch)
	for at := range puts {
		// Random, so that no backup or snapshot gets smaller by compression.
		value := make([]byte, f.valueBytes)
		must(rand.Read(value))
		puts[at] = clientv3.OpPut(fmt.Sprintf("%s%d/%07d/%03d", prefix, writer, number, at), string(value))
	}
	for {
		ctx, cancel := context.WithTimeout(background, attempt)
		_, err := f.client.Txn(ctx).Then(puts...).Commit()
		cancel()
		if err == nil || errors.Is(err, rpctypes.ErrNoSpace) {
			return err == nil
		}
		f.repeated.Add(1)
		log.Printf("repeats a write: %v", err)
		time.Sleep(100 * time.Millisecond)
	}
}

// A delete that has too many keys for the memory names the end of a part that fits.
func (f *filler) deleteAll() {
	whole := clientv3.GetPrefixRangeEnd(prefix)
	for end, parts, refusals := whole, 1, 0; ; {
		_, err := f.client.Delete(background, prefix, clientv3.WithRange(end))
		if err == nil && end == whole {
			fmt.Printf("deleted in %d parts, after %d refusals\n", parts, refusals)
			return
		} else if err == nil {
			end, parts = whole, parts+1
		} else if _, named, isNamed := strings.Cut(err.Error(), "first those before "); isNamed {
			end, refusals = named, refusals+1
		} else {
			log.Fatal(err)
		}
	}
}

func inParallel(work func(writer int)) {
	var all sync.WaitGroup
	for writer := range writers {
		all.Add(1)
		go func() { defer all.Done(); work(writer) }()
	}
	all.Wait()
}

func main() {
	config := clientv3.Config{Endpoints: strings.Split(os.Args[1], ","), Logger: zap.NewNop()}
	f := filler{client: must(clientv3.New(config)), valueBytes: must(strconv.Atoi(os.Args[2]))}
	f.batch = min(128, max(1, (1<<20)/f.valueBytes))
	stopped, _ := signal.NotifyContext(background, syscall.SIGTERM)
	lease := must(f.client.Grant(background, leaseTTL)).ID
	must(f.client.Put(background, "session", "", clientv3.WithLease(lease)))
	renewals := must(f.client.KeepAlive(background, lease))
	go func() {
		for range renewals {
		}
	}()
	go func() {
		// A watch that falls behind the history is cancelled.
		for stopped.Err() == nil {
			for range f.client.Watch(stopped, prefix, clientv3.WithPrefix()) {
			}
		}
	}()

	var written [writers]int
	var keys, overwrites atomic.Int64
	inParallel(func(writer int) {
		for ; f.write(writer, written[writer]); written[writer]++ {
			keys.Add(int64(f.batch))
		}
	})
	fmt.Printf("full with %d keys\n", keys.Load())

	inParallel(func(writer int) {
		for number := 0; stopped.Err() == nil && written[writer] > 0; number++ {
			if !f.write(writer, number%written[writer]) {
				log.Fatal("an overwrite was refused")
			}
			overwrites.Add(int64(f.batch))
		}
	})
	found := must(f.client.Get(background, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly()))
	if found.Count != keys.Load() || must(f.client.Get(background, "session")).Count != 1 {
		log.Fatalf("%d of %d keys are left, or the lease has expired", found.Count, keys.Load())
	}
	must(f.client.Grant(background, leaseTTL))
	f.deleteAll()
	if !f.write(writers, 0) {
		log.Fatal("there is no room after the delete")
	}
	fmt.Printf("%d overwrites, %d writes repeated\n", overwrites.Load(), f.repeated.Load())
}
