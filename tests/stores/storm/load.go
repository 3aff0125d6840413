// What all loads share: their addresses, their waves, and the count of what became of their calls.
package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

type load struct {
	// Ends with the storm.
	storm context.Context
	// Its clients have the addresses 127.number.0.x.
	number int
	// For what a seed repeats: only the goroutine of the waves draws from it.
	draw *rand.Rand
	lock sync.Mutex
	// By "done", "unanswered", or "refused", "broken" or "mistaken" with the cause.
	outcomes map[string]int
}

// A part of a load that goes to one member, and whose connections end together.
type wave struct {
	*load
	context.Context
	member
}

var (
	loads   = map[string]func(*load){}
	figures = regexp.MustCompile(`\d+`)
)

func rage(storm context.Context) any {
	all, report := slices.Sorted(maps.Keys(loads)), map[string]map[string]int{}
	for _, name := range plan.Loads {
		report[name] = map[string]int{}
	}
	atOnce(len(plan.Loads), func(at int) {
		name := plan.Loads[at]
		number := slices.Index(all, name) + 1
		draw := rand.New(rand.NewPCG(plan.Seed, uint64(number)))
		if pause(storm, time.Duration(draw.IntN(200*len(plan.Loads)))*time.Millisecond) {
			loads[name](&load{storm: storm, number: number, draw: draw, outcomes: report[name]})
		}
	})
	var own, commands syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &own))
	check(syscall.Getrusage(syscall.RUSAGE_CHILDREN, &commands))
	seconds := func(used syscall.Rusage) int64 { return used.Utime.Sec + used.Stime.Sec }
	return map[string]any{"loads": report, "cpu_seconds": seconds(own) + seconds(commands)}
}

// Each lasts until its work is done, but no longer than that. They go to one member after the other.
func (l *load) waves(longest, between time.Duration, work func(wave)) {
	for turn := l.draw.IntN(2); ; turn++ {
		at := turn % len(plan.Members)
		if at == 2 && !isThere(plan.Members[at]) {
			continue
		}
		ctx, cancel := context.WithTimeout(l.storm, longest)
		work(wave{l, ctx, plan.Members[at]})
		cancel()
		if !pause(l.storm, between) {
			return
		}
	}
}

func isThere(m member) bool {
	_, err := fetch(m.Etcd, "127.0.0.1", "/version", time.Second)
	return err == nil
}

func fetch(to, from, path string, patience time.Duration) ([]byte, error) {
	transport := http.Transport{DisableKeepAlives: true, DialContext: dialer(from).DialContext}
	client := http.Client{Timeout: patience, Transport: &transport}
	answer, err := client.Get("http://" + to + path)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	return io.ReadAll(answer.Body)
}

// True if it was done.
func (w wave) note(err error) bool {
	outcome := "done"
	switch {
	case err == nil:
	case is[mistake](err):
		outcome = "mistaken: " + err.Error()
	case is[refusal](err):
		outcome = "refused: " + err.Error()
	case w.Err() != nil:
		outcome = "unanswered"
	default:
		outcome = "broken: " + err.Error()
	}
	outcome = figures.ReplaceAllString(strings.TrimSpace(outcome), "N")
	w.lock.Lock()
	defer w.lock.Unlock()
	w.outcomes[outcome[:min(len(outcome), 160)]]++
	return err == nil
}

// Each load has its own, apart from the one from which the test looks at the members.
func (w wave) address(number int) string {
	return fmt.Sprintf("127.%d.0.%d", w.number, number+1)
}

// None if that failed.
func (w wave) connect(to string, address int, spoken protocol) *connection {
	c, err := dial(w, to, w.address(address), spoken)
	if err != nil {
		w.note(fmt.Errorf("no connection: %w", err))
		return nil
	}
	return c
}

// Each has its own connection to the etcd port.
func (w wave) clients(count, addresses int, spoken protocol, work func(c *connection, number int)) {
	atOnce(count, func(number int) {
		if c := w.connect(w.Etcd, number%addresses, spoken); c != nil {
			work(c, number)
		}
	})
}

// Until the wave ends, and at most so often. After a failure it backs off, as client libraries do.
func (w wave) repeat(every time.Duration, try func() error) {
	for wait := rand.N(every); pause(w, wait); {
		began := time.Now()
		if w.note(try()) {
			wait = every - time.Since(began)
		} else {
			wait = max(every, rand.N(time.Second))
		}
	}
}

// Keeps what the wave has opened until it ends.
func (w wave) hold() {
	<-w.Done()
}
