package statelog

import (
	"fmt"
	"testing"

	"kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// strictJobs is a State whose loader rejects a record that its Step writes.
type strictJobs struct{ core.State }

func (s strictJobs) Clone() core.State { return strictJobs{s.State.Clone()} }

func (s strictJobs) Load(at kafka.Offset, producer kafka.ProducerID, key, value []byte) error {
	if string(key) == "counter unreadable" {
		return fmt.Errorf("record at offset %d is unreadable", at)
	}
	return s.State.Load(at, producer, key, value)
}

func TestUnreadableRecordFailsOnlyItsOwnRequest(t *testing.T) {
	d := memlog.NewDriver(t, memlog.New(t), func() core.State { return strictJobs{newJobs()} }, int64(500), batch.None.Default())
	calls := d.Turn(add("a"), add("unreadable"), add("a"))
	for i, want := range []errcode.Code{errcode.None, errcode.UnknownServerError, errcode.None} {
		if c := calls[i]; !c.Answered || c.Code != want {
			t.Errorf("request %d: answered %t with %v, want %v", i, c.Answered, c.Code, want)
		}
	}
	for _, s := range []core.State{d.Live(), d.Reloaded()} {
		if j := s.(strictJobs).State.(*jobs); j.counter("a") != 2 || j.counter("unreadable") != 0 {
			t.Errorf("unexpected state:\n%s", j)
		}
	}
}
