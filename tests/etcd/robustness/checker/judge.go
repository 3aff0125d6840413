package main

import (
	"path/filepath"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
)

// The library's result for each check. That of a skipped check is empty.
type checks map[string]string

type verdict struct {
	Checks  checks            `json:"checks"`
	Planted map[string]checks `json:"planted"`
	// When each acknowledged write was sent and answered, in seconds of the monotonic clock.
	Writes    [][2]float64 `json:"writes"`
	Events    int          `json:"events"`
	PastReads int          `json:"past reads"`
}

func judge(recorded history, persisted []model.EtcdRequest) verdict {
	for i, client := range recorded.reports {
		recorded.reports[i].KeyValue = slices.DeleteFunc(client.KeyValue, isFailedGrant)
	}
	config := validate.Config{ExpectRevisionUnique: traffics[*kind].ExpectUniqueRevision()}
	run := func(logger *zap.Logger) validate.RobustnessResult {
		const limit = 20 * time.Second
		reports := recorded.reports
		return validate.ValidateAndReturnVisualize(logger, config, reports, persisted, limit)
	}
	result := run(zap.NewExample())
	check(result.Assumptions.Error())
	if order := result.Linearization; order.Status == validate.Failure {
		picture := filepath.Join(*folder, "history.html")
		check(porcupine.VisualizePath(order.Model, order.Info, picture))
	}
	found := count(recorded)
	found.Checks, found.Planted = named(result), map[string]checks{}
	if *plant && result.Error() == nil {
		for name, falsify := range plants {
			if undo := falsify(recorded.reports); undo != nil {
				found.Planted[name] = named(run(zap.NewNop()))
				undo()
			}
		}
	}
	return found
}

func named(result validate.RobustnessResult) checks {
	return checks{
		"linearizability": result.Linearization.String(),
		"watches":         result.Watch.String(),
		"past reads":      result.Serializable.String(),
	}
}

func count(recorded history) (found verdict) {
	seconds := func(at int64) float64 { return (recorded.base + time.Duration(at)).Seconds() }
	for _, it := range operations(recorded.reports) {
		if isAcknowledgedWrite(it) {
			found.Writes = append(found.Writes, [2]float64{seconds(it.Call), seconds(it.Return)})
		} else if isPastRead(it) {
			found.PastReads++
		}
	}
	for _, client := range recorded.reports {
		found.Events += client.WatchEventCount()
	}
	return found
}

func operations(reports []report.ClientReport) (all []porcupine.Operation) {
	for _, client := range reports {
		all = append(all, client.KeyValue...)
	}
	return all
}

func parts(operation porcupine.Operation) (model.EtcdRequest, model.MaybeEtcdResponse) {
	return operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)
}

func isAcknowledgedWrite(operation porcupine.Operation) bool {
	request, response := parts(operation)
	return response.Txn != nil && !response.Txn.Failure && !request.IsRead()
}

// The model gives it no effect, since nobody learns the lease. Yet each one doubles the search.
func isFailedGrant(operation porcupine.Operation) bool {
	request, response := parts(operation)
	return request.Type == model.LeaseGrant && response.Error != ""
}

func isPastRead(operation porcupine.Operation) bool {
	request, response := parts(operation)
	return response.Range != nil &&
		request.Range.Revision > 0 && request.Range.Revision < response.Revision
}
