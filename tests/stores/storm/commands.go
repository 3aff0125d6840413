// Loads that are commands, as an operator or a script types them.
package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const deletePath = "/etcdserverpb.KV/DeleteRange"

var revisionMetric = regexp.MustCompile(`(?m)^quorate_state_revision\S* (\d+)`)

func init() {
	loads["events"] = typed(40, 8*time.Second, "events")
	loads["audits"] = typed(20, 8*time.Second, "events", "--audit")
	loads["key-lists"] = typed(8, 5*time.Second, "keys", "list", bulk, "--by-size")
	loads["snapshots"] = snapshots
	loads["backups"] = typed(1, 10*time.Second, "backup", "save", "-")
	loads["past-backups"] = inThePast(func(at string) []string {
		return []string{"backup", "save", "-", "--at", at}
	})
	loads["diffs"] = inThePast(func(at string) []string { return []string{"diff", at} })
	loads["etcdctl-snapshots"] = etcdctlSnapshots
	loads["undo"] = undo
}

// What it prints goes to the null device. Dozens of them must not starve the other loads.
func (w wave) run(program string, arguments ...string) error {
	var said bytes.Buffer
	command := exec.CommandContext(w, "nice", append([]string{program}, arguments...)...)
	command.Stderr, command.SysProcAttr = &said, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	err := command.Run()
	lines := bytes.Split(bytes.TrimSpace(said.Bytes()), []byte("\n"))
	switch code, reason := command.ProcessState.ExitCode(), lines[len(lines)-1]; {
	case code <= 0:
		return err
	case program == plan.Quorate && (code == 2 || code >= 7) && !bytes.HasSuffix(reason, []byte("(PAST_GONE)")):
		return mistake(reason)
	default:
		return refusal(reason)
	}
}

func (w wave) quorate(arguments ...string) error {
	flags := []string{"--coordinators", w.Client, "--timeout", "1m"}
	return w.run(plan.Quorate, append(flags, arguments...)...)
}

func typed(count int, between time.Duration, arguments ...string) func(*load) {
	return func(l *load) {
		l.waves(30*time.Second, between, func(w wave) {
			atOnce(count, func(int) { w.note(w.quorate(arguments...)) })
		})
	}
}

func snapshots(l *load) {
	l.waves(time.Minute, 4*time.Second, func(w wave) { w.note(w.quorate("snapshot", "take")) })
}

// That of `quorate events`; 0 if the member does not tell.
func (w wave) revision() int {
	page, err := fetch(w.HTTP, "127.0.0.1", "/metrics", 10*time.Second)
	found := revisionMetric.FindSubmatch(page)
	if found == nil {
		w.note(fmt.Errorf("no revision: %v", err))
		return 0
	}
	return must(strconv.Atoi(string(found[1])))
}

// Four at once, for neighbouring revisions.
func inThePast(arguments func(at string) []string) func(*load) {
	return func(l *load) {
		l.waves(30*time.Second, 5*time.Second, func(w wave) {
			if now := w.revision(); now > 0 {
				atOnce(4, func(back int) { w.note(w.quorate(arguments(strconv.Itoa(now - 1 - back))...)) })
			}
		})
	}
}

func etcdctlSnapshots(l *load) {
	l.waves(30*time.Second, 10*time.Second, func(w wave) {
		folder := must(os.MkdirTemp(plan.Folder, "snapshots"))
		defer os.RemoveAll(folder)
		atOnce(3, func(number int) {
			file := filepath.Join(folder, strconv.Itoa(number))
			w.note(w.run(plan.Etcdctl, "--endpoints", w.Etcd, "snapshot", "save", file))
		})
	})
}

// Deletes as much as one call may, previews the undo, and repeats it until the keys are back.
func undo(l *load) {
	keys := under(undone)
	l.waves(2*time.Minute, 5*time.Second, func(w wave) {
		w.member = plan.Members[0]
		request := pb.DeleteRangeRequest{Key: keys.Key, RangeEnd: keys.RangeEnd, PrevKv: l.draw.IntN(2) == 0}
		before, c := w.revision(), w.connect(w.Etcd, 0, grpc)
		if before == 0 || c == nil {
			return
		}
		err := c.call(w, deletePath, frame(&request))
		if _, end, isNamed := strings.Cut(fmt.Sprint(err), "first those before "); isNamed {
			request.RangeEnd = []byte(end)
			err = c.call(w, deletePath, frame(&request))
		}
		if err != nil {
			w.note(fmt.Errorf("the delete: %w", err))
			return
		}
		preview := []string{"undo", "--to", strconv.Itoa(before), "--prefix", undone}
		for try := 0; try < 3 && w.Err() == nil; try++ {
			if err := w.quorate(preview...); err != nil {
				w.note(fmt.Errorf("the preview: %w", err))
			}
			if w.note(w.quorate(append(preview, "--yes")...)) {
				return
			}
			pause(w, time.Second)
		}
		// Otherwise the rest of the storm would meet a store that is far from full.
		key := bulkKeyUnder(undone)
		for from := 0; from < plan.Keys && w.Err() == nil; from += bulkBatch() {
			c.call(w, txnPath, puts(from, min(plan.Keys, from+bulkBatch()), key, plan.ValueBytes))
		}
	})
}
