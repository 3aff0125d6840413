// A client that writes ten new keys a second and holds a lease: `writer ENDPOINTS FOLDER`, where
// the folder has Milvus' credentials. GET :8080/report says how it has fared, and /stop ends the
// writes. It is built with the module in tests/etcd/versions/3.5.36.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	prefix   = "writer/"
	pause    = 100 * time.Millisecond
	leaseTTL = 10
	// Longer than any wait that passes a test, so that giving up hides no call that hangs.
	attempt = 5 * time.Second
)

type report struct {
	Acknowledged int `json:"acknowledged"`
	// From the first attempt of a write to its acknowledgement, or until now.
	LongestWait float64 `json:"longest_wait"`
	Errors      int     `json:"errors"`
	HasLease    bool    `json:"has_lease"`
	// When each write that is gone was acknowledged, in seconds since 1970.
	Lost []float64 `json:"lost"`
}

type writer struct {
	client *clientv3.Client
	lease  clientv3.LeaseID

	sync.Mutex
	acknowledged []time.Time
	waitingSince time.Time
	longestWait  time.Duration
	errors       int
	isStopped    bool
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// Like Milvus, it reads its certificate once.
func connect(endpoints, folder string) *clientv3.Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(folder + "/ca.pem")))
	own := must(tls.LoadX509KeyPair(folder+"/milvus.pem", folder+"/milvus.key"))
	return must(clientv3.New(clientv3.Config{
		Endpoints: strings.Split(endpoints, ","),
		TLS:       &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{own}},
		Logger:    zap.NewNop(),
	}))
}

func key(number int) string { return fmt.Sprintf("%s%08d", prefix, number) }

func (w *writer) write() {
	for ; ; time.Sleep(pause) {
		w.Lock()
		if w.isStopped {
			w.Unlock()
			return
		}
		if w.waitingSince.IsZero() {
			w.waitingSince = time.Now()
		}
		next := key(len(w.acknowledged))
		w.Unlock()

		ctx, cancel := context.WithTimeout(context.Background(), attempt)
		_, err := w.client.Put(ctx, next, "")
		cancel()

		w.Lock()
		waited := time.Since(w.waitingSince)
		if err != nil || waited > time.Second/2 {
			log.Printf("%s after %s: %v", next, waited, err)
		}
		if err == nil {
			w.acknowledged = append(w.acknowledged, time.Now())
			w.longestWait, w.waitingSince = max(w.longestWait, waited), time.Time{}
		} else {
			w.errors++
		}
		w.Unlock()
	}
}

func (w *writer) report(ctx context.Context) (report, error) {
	w.Lock()
	acknowledged, longest := w.acknowledged, w.longestWait
	if !w.waitingSince.IsZero() {
		longest = max(longest, time.Since(w.waitingSince))
	}
	told := report{len(acknowledged), longest.Seconds(), w.errors, false, []float64{}}
	w.Unlock()

	stored, err := w.client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return told, err
	}
	found := map[string]bool{}
	for _, it := range stored.Kvs {
		found[string(it.Key)] = true
	}
	for number, at := range acknowledged {
		if !found[key(number)] {
			told.Lost = append(told.Lost, float64(at.UnixMilli())/1000)
		}
	}
	lease, err := w.client.TimeToLive(ctx, w.lease)
	told.HasLease = err == nil && lease.TTL >= 0
	return told, err
}

func main() {
	log.SetFlags(log.Ltime | log.Lmicroseconds)
	w := &writer{client: connect(os.Args[1], os.Args[2])}
	w.lease = must(w.client.Grant(context.Background(), leaseTTL)).ID
	renewals := must(w.client.KeepAlive(context.Background(), w.lease))
	go func() {
		for range renewals {
		}
		log.Print("the lease is no longer renewed")
	}()
	go w.write()

	http.HandleFunc("/stop", func(http.ResponseWriter, *http.Request) {
		w.Lock()
		defer w.Unlock()
		w.isStopped = true
	})
	http.HandleFunc("/report", func(out http.ResponseWriter, request *http.Request) {
		told, err := w.report(request.Context())
		if err == nil {
			err = json.NewEncoder(out).Encode(told)
		}
		if err != nil {
			http.Error(out, err.Error(), http.StatusServiceUnavailable)
		}
	})
	log.Fatal(http.ListenAndServe(":8080", nil))
}
