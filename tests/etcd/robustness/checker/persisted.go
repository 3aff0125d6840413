package main

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// A line of the log names so many operations of a transaction.
const shown = 3

// persistedRequests returns the clients' requests that took effect, in the order of the Raft log.
//
// The printed log omits values, so several requests can fit one line. Values are unique, and the
// right request is the one whose value was seen at the revision that the line creates.
func persistedRequests(file string, reports []report.ClientReport) ([]model.EtcdRequest, error) {
	var persisted []model.EtcdRequest
	all, fitting := operations(reports), map[string][]model.EtcdRequest{}
	state := model.DeterministicModel(model.ModelKeys(all)).Init().(model.EtcdState)
	for _, operation := range all {
		request := operation.Input.(model.EtcdRequest)
		switch request.Type {
		case model.LeaseGrant:
			// Its place does not matter: nobody can name a lease before it is granted.
			state, _ = state.Step(request)
			persisted = append(persisted, request)
		case model.Txn, model.LeaseRevoke:
			fitting[describe(request)] = append(fitting[describe(request)], request)
		}
	}
	seen, last := revisionsOfValues(reports), report.OperationsMaxRevision(reports)
	for _, line := range writesInLog(file) {
		requests := fitting[line]
		if len(requests) == 0 {
			return nil, fmt.Errorf("the log has `%s`, which no client sent", line)
		}
		if next, _ := state.Step(requests[0]); next.Equal(state) {
			continue
		}
		revision := state.Revision + 1
		at := slices.IndexFunc(requests, func(request model.EtcdRequest) bool {
			value, puts := firstValue(request)
			return !puts || seen[value] == revision
		})
		if at < 0 && revision > last {
			break // an abandoned write took effect when nobody was watching any more
		}
		if at < 0 {
			return nil, fmt.Errorf("no client saw the log's `%s` at revision %d", line, revision)
		}
		state, _ = state.Step(requests[at])
		persisted = append(persisted, requests[at])
	}
	if state.Revision < last {
		return nil, fmt.Errorf("the log ends at revision %d, before %d", state.Revision, last)
	}
	return persisted, nil
}

func writesInLog(file string) (lines []string) {
	var inspected struct{ Entries []struct{ Lines []string } }
	check(json.Unmarshal(must(os.ReadFile(file)), &inspected))
	for _, entry := range inspected.Entries {
		for _, line := range entry.Lines {
			line, _, _ = strings.Cut(line, " (by ")
			isWrite := strings.HasPrefix(line, "Transact ") || strings.HasPrefix(line, "Revoke ")
			// The test fills the log with these to force a snapshot; they change nothing.
			if isWrite && !strings.HasPrefix(line, "Transact if version of filler = 1:") {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// revisionsOfValues believes a watch only about writes that were never answered.
func revisionsOfValues(reports []report.ClientReport) map[model.ValueOrHash]int64 {
	seen := map[model.ValueOrHash]int64{}
	for _, client := range reports {
		for _, watch := range client.Watch {
			for _, response := range watch.Responses {
				for _, event := range response.Events {
					seen[event.Value] = event.Revision
				}
			}
		}
	}
	for _, operation := range operations(reports) {
		request, response := parts(operation)
		if value, puts := firstValue(request); puts && isAcknowledgedWrite(operation) {
			seen[value] = response.Revision
		}
	}
	return seen
}

func firstValue(request model.EtcdRequest) (value model.ValueOrHash, puts bool) {
	if request.Type == model.Txn {
		for _, step := range request.Txn.OperationsOnSuccess {
			if step.Type == model.PutOperation {
				return step.Put.Value, true
			}
		}
	}
	return value, false
}

// describe words a request as `quorate log inspect` does.
func describe(request model.EtcdRequest) string {
	if request.Type == model.LeaseRevoke {
		return fmt.Sprintf("Revoke lease %016x", request.LeaseRevoke.LeaseID)
	}
	line := "Transact "
	for _, condition := range request.Txn.Conditions {
		line += fmt.Sprintf("if change of %s = %d: ", condition.Key, condition.ExpectedRevision)
	}
	line += describeSteps(request.Txn.OperationsOnSuccess)
	if len(request.Txn.OperationsOnFailure) > 0 {
		line += "; else " + describeSteps(request.Txn.OperationsOnFailure)
	}
	return line
}

func describeSteps(steps []model.EtcdOperation) string {
	words := make([]string, len(steps))
	for i, step := range steps {
		switch step.Type {
		case model.RangeOperation:
			words[i] = "read " + step.Range.Start
		case model.DeleteOperation:
			words[i] = "delete " + step.Delete.Key
		case model.PutOperation:
			words[i] = fmt.Sprintf("put %s %d bytes", step.Put.Key, len(step.Put.Value.Value))
			if step.Put.LeaseID != 0 {
				words[i] += fmt.Sprintf(" with lease %016x", step.Put.LeaseID)
			}
		}
	}
	if len(words) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(words[:shown], ", "), len(words)-shown)
	}
	return strings.Join(words, ", ")
}
