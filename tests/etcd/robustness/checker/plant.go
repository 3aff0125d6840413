package main

import (
	"slices"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// Each falsifies one recorded answer and returns how to restore it, or nil if none is suitable.
var plants = map[string]func([]report.ClientReport) (undo func()){
	"stale read":      staleRead,
	"skipped event":   skippedEvent,
	"wrong past read": wrongPastRead,
}

// staleRead repeats an answer that was once right to a client that has seen a later revision.
func staleRead(reports []report.ClientReport) func() {
	for _, client := range reports {
		earlier, newest := map[model.RangeRequest]model.MaybeEtcdResponse{}, int64(0)
		for i, operation := range client.KeyValue {
			request, response := parts(operation)
			if response.Range != nil && request.Range.Revision == 0 {
				if old, ok := earlier[*request.Range]; ok && old.Revision < newest {
					return swap(&client.KeyValue[i].Output, any(old))
				}
				earlier[*request.Range] = response
			}
			newest = max(newest, response.Revision)
		}
	}
	return nil
}

// skippedEvent drops one from the middle of a watch.
func skippedEvent(reports []report.ClientReport) func() {
	for _, client := range reports {
		for i, watch := range client.Watch {
			all := watch.Responses
			for at := 1; at+1 < len(all); at++ {
				isInside := len(all[at-1].Events) > 0 && len(all[at+1].Events) > 0
				if isInside && len(all[at].Events) == 1 {
					return swap(&client.Watch[i].Responses, slices.Concat(all[:at], all[at+1:]))
				}
			}
		}
	}
	return nil
}

func wrongPastRead(reports []report.ClientReport) func() {
	for _, operation := range operations(reports) {
		if _, response := parts(operation); isPastRead(operation) && len(response.Range.KVs) > 0 {
			return swap(&response.Range.KVs[0].Value, model.ToValueOrHash("never written"))
		}
	}
	return nil
}

func swap[T any](place *T, value T) (undo func()) {
	before := *place
	*place = value
	return func() { *place = before }
}
