package core

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// A broker's request on behalf of a producer is held only briefly. Other requests held for the same transaction keep waiting.
func TestBrieflyHeld(t *testing.T) {
	w := newWorld(t, 2)
	long := adding(w.at(kmsg.TransactionStatePrepareCommit, 2), 2, "c")
	long.MayHold = true
	short := long
	short.Brief = true
	longToken, briefToken := w.send(long), w.send(short)
	w.advance(briefMs)
	if a := w.responses[briefToken]; w.waiting[briefToken] || a.Code != errcode.ConcurrentTransactions {
		t.Errorf("after %d ms, the broker got %+v, want CONCURRENT_TRANSACTIONS", briefMs, a)
	}
	if !w.waiting[longToken] {
		t.Errorf("the other request got %+v, want it to keep waiting", w.responses[longToken])
	}
	w.advance(holdMs)
	if a := w.responses[longToken]; w.waiting[longToken] || a.Code != errcode.ConcurrentTransactions {
		t.Errorf("after %d ms, the other request got %+v, want CONCURRENT_TRANSACTIONS", holdMs, a)
	}
	briefToken = w.send(short)
	w.work()
	if a := w.responses[briefToken]; w.waiting[briefToken] || a.Code != errcode.None {
		t.Errorf("after the transaction completed, the broker got %+v, want success", a)
	}
	w.check()
}
