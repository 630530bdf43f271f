// Judge has the robustness suite of etcd say what it makes of simulated runs: `judge FOLDER...`, each a run that the example
// `storm` of kvnode-sim wrote. It fails if the suite refuses one, or if the suite accepts a run that was changed into a lie.
//
// `judge -again FOLDER` is for the report of a real run on which the suite's search ran out of time. See narrow.go.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"sync"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
)

// How long the suite may look for an order in which everything happened. Where there is one it takes milliseconds.
const limit = 5 * time.Minute

var again = flag.Bool("again", false, "take from the log what became of requests that got no answer")

func main() {
	flag.Parse()
	folders := flag.Args()
	if err := errors.Join(judgeAll(folders), checkSuite(folders)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func judgeAll(folders []string) error {
	outcomes := make([]error, len(folders))
	next := make(chan int)
	var workers sync.WaitGroup
	for range runtime.NumCPU() {
		workers.Go(func() {
			for i := range next {
				if err := judge(folders[i], nil); err != nil {
					outcomes[i] = fmt.Errorf("%s: %w", folders[i], err)
				}
			}
		})
	}
	for i := range folders {
		next <- i
	}
	close(next)
	workers.Wait()
	return errors.Join(outcomes...)
}

// A lie changes what clients were told. It returns false if a run has nothing that it could change.
type lie func([]report.ClientReport) bool

var errNothingToChange = errors.New("no run has anything to change")

// judge returns why the suite refuses a run, after a lie if there is one.
func judge(folder string, change lie) error {
	reports, err := report.LoadClientReports(folder)
	if err != nil {
		return err
	}
	if change != nil && !change(reports) {
		return errNothingToChange
	}
	requests, err := report.LoadClusterPersistedRequests(zap.NewNop(), folder)
	if err != nil {
		return err
	}
	var config validate.Config
	if *again {
		traffic, err := report.LoadTrafficDetail(folder)
		if err != nil {
			return err
		}
		config.ExpectRevisionUnique = traffic.ExpectUniqueRevision
		narrow(reports, requests)
	}
	result := validate.ValidateAndReturnVisualize(zap.NewNop(), config, reports, requests, limit)
	return result.Error()
}

// checkSuite tells each lie about the first run that has something for it. The suite has to notice.
func checkSuite(folders []string) error {
	lies := map[string]lie{"a read of another revision": readOther, "a watcher that missed something": hide}
	for what, change := range lies {
		err := errNothingToChange
		for i := 0; i < len(folders) && errors.Is(err, errNothingToChange); i++ {
			err = judge(folders[i], change)
		}
		if errors.Is(err, errNothingToChange) {
			return fmt.Errorf("%s: %w", what, err)
		}
		if err == nil {
			return fmt.Errorf("the suite does not notice %s", what)
		}
	}
	return nil
}

func readOther(reports []report.ClientReport) bool {
	for _, client := range reports {
		for _, operation := range client.KeyValue {
			request, told := operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)
			if request.Type == model.Range && request.Range.Revision == 0 && told.Range != nil && len(told.Range.KVs) > 0 {
				told.Range.KVs[0].ModRevision++
				return true
			}
		}
	}
	return false
}

func hide(reports []report.ClientReport) bool {
	for _, client := range reports {
		for _, watch := range client.Watch {
			var heard []*model.WatchResponse
			for i := range watch.Responses {
				if len(watch.Responses[i].Events) > 0 {
					heard = append(heard, &watch.Responses[i])
				}
			}
			if len(heard) > 2 {
				heard[1].Events = nil
				return true
			}
		}
	}
	return false
}
