package metadata

import (
	"fmt"

	"kvorum/internal/problem"
	"kvorum/protocol/batch"
)

// anchor gives the core the last stored batch to compare with the controllers' log. A log that consists of a snapshot
// alone has none.
func (f *Fetcher) anchor() {
	end := f.store.EndOffset()
	if end <= f.store.LogStart() {
		return
	}
	data, err := f.store.Read(end-1, 1)
	var last batch.View
	if err == nil {
		last, _, err = batch.Next(data)
	}
	if err != nil {
		f.logger.Warn("cannot read the last metadata batch to compare it with the controllers' log", "offset", end-1, "error", err)
		return
	}
	f.core.Anchor(last)
}

// noteDivergence publishes the core's Divergence to other goroutines and logs when it starts and ends.
func (f *Fetcher) noteDivergence() {
	f.foreign.Store(f.core.Foreign())
	why, before := f.core.Divergence(), f.divergence.Load()
	switch {
	case why == "" && before != nil:
		f.divergence.Store(nil)
		f.logger.Info("resumed following the controllers")
	case why != "" && before == nil:
		f.divergence.Store(&why)
		f.logger.Error("the controllers have lost committed metadata, no longer following them", "reason", why)
	}
}

// Problems reports controllers that have lost committed metadata. It is safe for concurrent use.
func (f *Fetcher) Problems() []problem.Problem {
	why := f.divergence.Load()
	if why == nil {
		return nil
	}
	return []problem.Problem{{
		Kind:    problem.MetadataDiverged,
		Summary: fmt.Sprintf("the controllers have lost committed metadata, probably because they started empty or from an old copy: %s", *why),
		Impact:  "the broker ignores the controllers, so new topics, config changes and leader elections do not take effect",
		Remedy: "stop all controllers and keep the brokers running; then start the controllers on their latest disks, or run " +
			"`kvorum quorum recover execute --to new` and format the controllers from it",
	}}
}
