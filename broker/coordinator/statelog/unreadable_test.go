package statelog

import (
	"fmt"
	"strings"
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

func TestRecordThatNeverFitsFailsItsWholeDecision(t *testing.T) {
	log := memlog.New(t)
	d := memlog.NewDriver(t, log, newJobs, int64(500), batch.None.Default())
	d.Turn(lease("a"), lease("b"), lease(strings.Repeat("z", 200)))
	log.MaxBytes = 170
	before := d.Live().End()
	if c := d.Turn(release(""))[0]; c.Code != errcode.UnknownServerError || d.Live().End() != before {
		t.Errorf("got %v and end offset %d, want UNKNOWN_SERVER_ERROR and %d", c.Code, d.Live().End(), before)
	}
}

// The prefix ends at the dot. A batch holds seven records, which is more than their estimated size allows.
func TestAtomicPrefixIsNeverSplit(t *testing.T) {
	for letters, want := range map[string]kafka.Offset{
		"abcdefghijklmnop": 16, ".abcdefghijklmno": 16, "abcdef.ghijklmno": 16, "abcdefg.hijklmno": 0, "abcdefghijklmno.": 0,
	} {
		log := memlog.New(t)
		d := memlog.NewDriver(t, log, newJobs, int64(500), batch.None.Default())
		log.MaxBytes = 170
		if c := d.Turn(leaseAll(letters))[0]; d.Live().End() != want || (c.Code == errcode.None) != (want > 0) {
			t.Errorf("%s: got %v and end offset %d, want %d", letters, c.Code, d.Live().End(), want)
		}
	}
}
