package main

import (
	"encoding/json"
	"math"
	"slices"
	"strings"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// A place is that of an operation among those of all clients.
type place struct{ client, operation int }

// narrow decides by the log what became of the requests that got no answer, since each of them doubles the suite's search.
// One that changed something gets the answer that the suite's model gives it, at the end of time. The others count as lost.
// The suite considers both outcomes by itself, so an order that explains the narrow history explains the whole one.
func narrow(reports []report.ClientReport, logged []model.EtcdRequest) {
	asked := map[string][]place{}
	var keys []string
	for client := range reports {
		keys = append(keys, model.ModelKeys(reports[client].KeyValue)...)
		for number, operation := range reports[client].KeyValue {
			name := nameOf(operation.Input.(model.EtcdRequest))
			asked[name] = append(asked[name], place{client, number})
		}
	}
	slices.Sort(keys)
	state := model.DeterministicModel(slices.Compact(keys)).Init().(model.EtcdState)
	for _, request := range logged {
		next, answer := state.Step(request)
		if !next.Equal(state) {
			settle(reports, asked[nameOf(request)], answer)
		}
		state = next
	}
	for client := range reports {
		kept := reports[client].KeyValue[:0]
		for _, operation := range reports[client].KeyValue {
			if operation.Output.(model.MaybeEtcdResponse).Error == "" {
				kept = append(kept, operation)
			}
		}
		reports[client].KeyValue = kept
	}
}

// settle gives an answer to the earliest of these equal requests that has none, unless one of them was given that answer.
func settle(reports []report.ClientReport, equals []place, answer model.MaybeEtcdResponse) {
	var earliest *place
	began := int64(math.MaxInt64)
	for _, at := range equals {
		operation := reports[at.client].KeyValue[at.operation]
		told := operation.Output.(model.MaybeEtcdResponse)
		if told.Error == "" && model.Match(told, answer) {
			return
		}
		if told.Error != "" && operation.Call < began {
			earliest, began = &at, operation.Call
		}
	}
	if earliest != nil {
		operation := &reports[earliest.client].KeyValue[earliest.operation]
		operation.Output, operation.Return = answer, math.MaxInt64
	}
}

// nameOf is the same for equal requests, whether they come from a report or from a log.
func nameOf(request model.EtcdRequest) string {
	text, _ := json.Marshal(request)
	return strings.ReplaceAll(string(text), "[]", "null")
}
