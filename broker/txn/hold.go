package txn

import (
	"cmp"
	"slices"

	"kvorum/broker/statelog/core"
	"kvorum/protocol/errors"
)

// holdMs is how long a request is held for the end of a transaction: that takes a few
// milliseconds where all leaders are well. Apache's brokers repeat a producer's request for
// as long (add.partitions.to.txn.retry.backoff.max.ms).
//
// A broker asks for all its producers together, so that who is held there holds up others:
// that may take briefMs, which is as long as it takes where nothing else is to be done.
const (
	holdMs  = 100
	briefMs = 2
)

// queue are requests that are held, in the order in which they came. It is not changed once
// it is in a State.
type queue struct{ requests []held }

type held struct {
	token   core.Token
	event   core.Event
	untilMs int64
}

// hold keeps a request until the transaction of an id has ended.
func (t *step) hold(token core.Token, id string, e core.Event) {
	after := int64(holdMs)
	if add, ok := e.(Add); ok && add.Brief {
		after = briefMs
	}
	var before []held
	if q, waits := t.held.Get(id); waits {
		before = q.requests
	}
	t.keep(id, append(slices.Clip(before), held{token, e, t.env.NowMs + after}))
}

// keep holds some requests until the first of them has waited for long enough.
func (t *step) keep(id string, requests []held) {
	first := slices.MinFunc(requests, func(a, b held) int { return cmp.Compare(a.untilMs, b.untilMs) })
	t.held.Set(id, &queue{requests})
	t.timer(heldTimer, id, first.untilMs-t.env.NowMs)
}

// release decides what was held: the transaction has ended.
func (t *step) release(id string) {
	q, waits := t.held.Delete(id)
	if !waits {
		return
	}
	t.stop(heldTimer, id)
	for _, r := range q.requests {
		t.take(r.token, r.event)
	}
}

// dismiss tells those who have been held for long enough to come again.
func (t *step) dismiss(id string) {
	q, waits := t.held.Delete(id)
	if !waits {
		return
	}
	var stay []held
	for _, r := range q.requests {
		if r.untilMs > t.env.NowMs {
			stay = append(stay, r)
		} else {
			t.refuse(r.token, errors.ConcurrentTransactions)
		}
	}
	if len(stay) > 0 {
		t.keep(id, stay)
	}
}

// forgetFailed drops the held requests that a rollback has failed, so that they are neither carried out nor answered later.
func (t *step) forgetFailed(requests []core.Failed) {
	failed := make(map[core.Token]bool, len(requests))
	for _, r := range requests {
		failed[r.Token] = true
	}
	for _, id := range t.held.Keys() {
		q, _ := t.held.Get(id)
		switch stay := slices.DeleteFunc(slices.Clone(q.requests), func(r held) bool { return failed[r.token] }); {
		case len(stay) == 0:
			t.held.Delete(id)
			t.stop(heldTimer, id)
		case len(stay) < len(q.requests):
			t.keep(id, stay)
		}
	}
}
