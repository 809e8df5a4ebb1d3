package core

import (
	"reflect"
	"testing"

	"kvorum/internal/kafka"
)

func TestCordonChangesAreReportedImmediatelyAfterCatchingUp(t *testing.T) {
	one := []kafka.DirectoryID{{1}}
	l := New(Config{IntervalMs: 2000})
	for _, ev := range []Event{Started{}, Registered{Epoch: 5}, Published{Offset: 4, Cordoned: one}} {
		l.Step(0, ev)
	}
	if h := l.Step(2000, Tick{}).Heartbeat; h == nil || h.Cordoned != nil {
		t.Fatalf("before catching up: got heartbeat %+v, want one without cordoned directories", h)
	}
	l.Step(2001, Published{Offset: 5})
	l.Step(2001, HeartbeatResult{Fenced: true})
	for _, want := range [][]kafka.DirectoryID{{}, one, {}} {
		ev := Published{Offset: 6, Cordoned: want}
		if h := l.Step(2002, ev).Heartbeat; h == nil || !reflect.DeepEqual(h.Cordoned, want) {
			t.Fatalf("got heartbeat %+v, want one with %v", h, want)
		}
		l.Step(2002, HeartbeatResult{Fenced: true})
		if h := l.Step(2002, ev).Heartbeat; h != nil {
			t.Fatalf("an unchanged list caused heartbeat %+v", h)
		}
	}
}
