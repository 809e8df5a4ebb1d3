package core

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// lose fails over to a coordinator that finds records missing after the current end of the log.
func (w *world) lose() {
	w.t.Helper()
	w.fail()
	w.tasks = nil
	clear(w.timers)
	w.state.Lose()
	w.step(0, logcore.Loaded{})
}

// The state of a transactional ID from before a loss of records triggers neither markers nor an abort, and its producer must wait. An operator then
// decides any transaction that was still undecided.
func TestLostRecords(t *testing.T) {
	for state := kmsg.TransactionStateEmpty; state <= kmsg.TransactionStateCompleteAbort; state++ {
		for _, version := range versions {
			for _, commit := range []bool{false, true} {
				w := newWorld(t, version)
				p := w.at(state, version)
				w.lose()
				w.advance(1_000_000)
				if records := len(w.log); len(w.tasks) > 0 || w.state.End() != kafka.Offset(records) {
					t.Fatalf("%s: coordinator acted without an operator: %v", state, w.tasks)
				}
				for _, q := range []logcore.Event{initialized(NoProducer), initialized(p), adding(p, version, "c"), ending(p, true, version)} {
					if a := w.submit(q); a.Code != errcode.CoordinatorLoadInProgress {
						t.Errorf("%s: %T returned %v, want COORDINATOR_LOAD_IN_PROGRESS", state, q, a.Code)
					}
				}
				if codes := Verify(w.state, adding(p, version, "a")); codes[0] != errcode.CoordinatorLoadInProgress {
					t.Errorf("%s: Verify returned %v, want COORDINATOR_LOAD_IN_PROGRESS", state, codes)
				}
				listed := List(w.state, Filter{States: []string{unknown}, LongerThanMs: -1}, w.nowMs)
				if d := Describe(w.state, "x"); len(listed) != 1 || listed[0].TransactionState != unknown || d.State != unknown {
					t.Errorf("%s: listed as %v and described as %v, want state Unknown", state, listed, d)
				}
				if a := w.submit(Resolve{Producer: Producer{p.ID + 100, 0}, Fresh: noProducer}); a.Code != errcode.InvalidProducerIDMapping {
					t.Errorf("%s: resolving an unknown producer returned %v, want INVALID_PRODUCER_ID_MAPPING", state, a.Code)
				}
				w.resolveAndContinue(state, p, commit)
			}
		}
	}
}

func (w *world) resolveAndContinue(state kmsg.TransactionState, p Producer, commit bool) {
	w.t.Helper()
	if a := w.submit(Resolve{Producer: p, Commit: commit, Fresh: noProducer}); a.Code != errcode.None {
		w.t.Fatalf("%s: Resolve failed with %v", state, a.Code)
	}
	open := state == kmsg.TransactionStateOngoing
	if open || state == kmsg.TransactionStatePrepareCommit || state == kmsg.TransactionStatePrepareAbort {
		m, ok := w.tasks[0].(Markers)
		if want := open && commit || state == kmsg.TransactionStatePrepareCommit; !ok || m.Commit != want || m.Producer.ID != p.ID ||
			!slices.Equal(m.Partitions, parts("a", "b")) || open && m.Producer.Epoch != p.Epoch+1 {
			w.t.Errorf("%s: unexpected markers for %v: %+v", state, p, w.tasks)
		}
		w.fail() // the next coordinator must also write them
	}
	w.work()
	w.check()
	if a := w.submit(initialized(p)); a.Code != errcode.ProducerFenced {
		w.t.Errorf("%s: old producer got %+v, want PRODUCER_FENCED", state, a)
	}
	if a := w.submit(initialized(NoProducer)); a.Code != errcode.None || a.Producer.ID == p.ID {
		w.t.Errorf("%s: next producer got %+v, want a different producer ID than %v", state, a, p)
	}
}
