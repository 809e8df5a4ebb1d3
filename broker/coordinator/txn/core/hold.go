package core

import (
	"cmp"
	"slices"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/errcode"
)

// holdMs is how long a request is held while a transaction completes, which takes a few milliseconds if all leaders are healthy. Apache Kafka's
// brokers retry a producer's request for the same time (add.partitions.to.txn.retry.backoff.max.ms).
//
// A broker batches the requests of all its producers, so holding one of them delays the others. Such a request is held only for briefMs, which is the
// time that completion takes on an idle cluster.
const (
	holdMs  = 100
	briefMs = 2
)

// held is a request that waits for a transaction to complete.
type held struct {
	token   logcore.Token
	event   logcore.Event
	untilMs int64
}

// hold parks a request until the transactional ID's transaction completes.
func (t *step) hold(token logcore.Token, id string, e logcore.Event) {
	after := int64(holdMs)
	if add, ok := e.(Add); ok && add.Brief {
		after = briefMs
	}
	before, _ := t.held.Get(id)
	t.keep(id, append(slices.Clip(before), held{token, e, t.env.NowMs + after}))
}

// keep stores the held requests and sets a timer for the earliest deadline.
func (t *step) keep(id string, requests []held) {
	first := slices.MinFunc(requests, func(a, b held) int { return cmp.Compare(a.untilMs, b.untilMs) })
	t.held.Set(id, requests)
	t.timer(heldTimer, id, first.untilMs-t.env.NowMs)
}

// release processes the held requests after the transaction has completed.
func (t *step) release(id string) {
	requests, waits := t.held.Delete(id)
	if !waits {
		return
	}
	t.stop(heldTimer, id)
	for _, r := range requests {
		t.handle(r.token, r.event)
	}
}

// expireHeld fails the held requests whose deadline has passed with CONCURRENT_TRANSACTIONS.
func (t *step) expireHeld(id string) {
	requests, _ := t.held.Delete(id)
	var stay []held
	for _, r := range requests {
		if r.untilMs > t.env.NowMs {
			stay = append(stay, r)
		} else {
			t.reject(r.token, errcode.ConcurrentTransactions)
		}
	}
	if len(stay) > 0 {
		t.keep(id, stay)
	}
}

// forgetFailed drops the held requests that a rollback has failed, so that they are neither carried out nor answered later.
func (t *step) forgetFailed(requests []logcore.Failed) {
	failed := make(map[logcore.Token]bool, len(requests))
	for _, r := range requests {
		failed[r.Token] = true
	}
	for _, id := range t.held.Keys() {
		requests, _ := t.held.Get(id)
		switch stay := slices.DeleteFunc(slices.Clone(requests), func(r held) bool { return failed[r.token] }); {
		case len(stay) == 0:
			t.held.Delete(id)
			t.stop(heldTimer, id)
		case len(stay) < len(requests):
			t.keep(id, stay)
		}
	}
}
