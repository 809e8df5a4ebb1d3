package history

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// story is one partition with a clock.
type story struct {
	*Partition
	now      time.Time
	producer *Producer
}

// send sends a record that takes an offset, but is not acknowledged. An empty value is a tombstone.
func (s *story) send(at Offset, key, value string, in *Transaction) Record {
	r := Record{Offset: at, Key: key, Timestamp: s.now}
	if value != "" {
		r.Value = []byte(value)
	}
	r.ID = s.Sending(r, s.producer, in)
	return r
}

func (s *story) writeIn(in *Transaction, key, value string) Record {
	r := s.send(s.End(), key, value, in)
	s.Acknowledged(r.ID, r.Offset)
	return r
}

func (s *story) write(key, value string) Record { return s.writeIn(nil, key, value) }

func (s *story) wait() { s.now = s.now.Add(time.Hour) }

func (s *story) retain(r Retention, retried bool) {
	s.topic.ChangedRetention(s.topic.ChangingRetention(r), retried, s.now)
}

func (s *story) read(start Offset, records ...Record) {
	s.Audit(Scan{Start: start, End: s.End(), Records: records}, s.now)
	if wrong, ok := errors.AsType[*StartError](s.CheckStart(start, s.now)); ok {
		s.model.fail(wrong.Check, "%v", wrong)
	}
}

type verdict struct {
	name string
	want Check // empty if the story is valid
	play func(*story)
}

func judge(t *testing.T, policy Policy, verdicts []verdict) {
	for _, v := range verdicts {
		var got []Check
		topic := NewModel(func(check Check, _ string, _ ...any) { got = append(got, check) }).NewTopic("orders", policy)
		topic.Grow(1)
		v.play(&story{topic.Partitions()[0], time.Unix(1e9, 0), &Producer{}})
		if (len(got) == 0) != (v.want == "") || slices.ContainsFunc(got, func(found Check) bool { return found != v.want }) {
			t.Errorf("%s: got %v, want %q", v.name, got, v.want)
		}
	}
}

func TestRecords(t *testing.T) {
	judge(t, Policy{Retention: Forever}, []verdict{
		{"complete", "", func(s *story) { s.read(0, s.write("a", "1"), s.write("a", "2")) }},
		{"never acknowledged", "", func(s *story) { s.send(0, "a", "1", nil); s.read(0, s.write("a", "2")) }},
		{"missing", Lost, func(s *story) { s.write("a", "1"); s.read(0, s.write("a", "2")) }},
		{"skipped", Lost, func(s *story) { s.write("a", "1"); s.Skipped("", 0, 1, s.now) }},
		{"only read, then missing", Lost, func(s *story) { s.Consumed("", s.send(0, "a", "1", nil)); s.read(0) }},
		{"overwritten", Lost, func(s *story) { s.write("a", "1"); s.Acknowledged(s.send(0, "a", "2", nil).ID, 0) }},
		{"acknowledged without an offset", Lost, func(s *story) { s.Acknowledged(s.send(0, "a", "1", nil).ID, -1) }},
		{"altered", Altered, func(s *story) { r := s.write("a", "1"); r.Value[0]++; s.Stored("", r) }},
		{"twice", Duplicated, func(s *story) { r := s.write("a", "1"); r.Offset++; s.Consumed("", r) }},
		{"overtaken", Reordered, func(s *story) { r := s.send(1, "a", "1", nil); s.read(0, s.write("a", "2"), r) }},
	})
}

func TestTransactions(t *testing.T) {
	judge(t, Policy{Retention: Forever}, []verdict{
		{"aborted", "", func(s *story) { s.writeIn(s.model.Begin(), "a", "1"); s.read(0) }},
		{"aborted, but visible", DirtyRead, func(s *story) { s.read(0, s.writeIn(s.model.Begin(), "a", "1")) }},
		{"hidden, then committed", Lost, func(s *story) { x := s.model.Begin(); s.writeIn(x, "a", "1"); s.read(0); x.Committed() }},
		{"half visible", Lost, func(s *story) {
			x := s.model.Begin()
			first, _ := s.writeIn(x, "a", "1"), s.writeIn(x, "b", "2")
			x.Committing()
			s.read(0, first)
		}},
		{"replicas disagree", DirtyRead, func(s *story) {
			x := s.model.Begin()
			r := s.writeIn(x, "a", "1")
			x.Committing()
			s.read(0)
			s.read(0, r)
		}},
	})
}

func TestDeletion(t *testing.T) {
	minute, oneRecord := Retention{60_000, Unlimited}, Retention{Unlimited, recordOverhead}
	judge(t, Policy{Retention: minute}, []verdict{
		{"expired", "", func(s *story) { s.write("a", "1"); s.wait(); s.read(1) }},
		{"too early", Lost, func(s *story) { s.write("a", "1"); s.read(1) }},
		{"expired before the change", "", func(s *story) { s.write("a", "1"); s.wait(); s.retain(Forever, false); s.read(1) }},
		{"outdated config", Lost, func(s *story) { s.write("a", "1"); s.retain(Forever, false); s.wait(); s.read(1) }},
		{"delayed request", "", func(s *story) {
			s.write("a", "1")
			s.retain(minute, true)
			s.retain(Forever, false)
			s.wait()
			s.read(1)
		}},
		{"too large", "", func(s *story) { s.retain(oneRecord, false); s.write("a", "1"); s.read(1, s.write("a", "2")) }},
		{"not too large", Lost, func(s *story) { s.retain(oneRecord, false); s.write("a", "1"); s.read(1) }},
		{"perhaps trimmed", "", func(s *story) { r := s.write("a", "1"); s.Trimming(1); s.read(0, r); s.read(1) }},
		{"trimmed, but back", Revived, func(s *story) { r := s.write("a", "1"); s.Trimming(1); s.Trimmed(1); s.read(0, r) }},
	})
}

func TestCompaction(t *testing.T) {
	judge(t, Policy{Retention: Forever, Tombstones: time.Minute}, []verdict{
		{"superseded", "", func(s *story) { s.write("a", "1"); s.read(0, s.write("a", "2")) }},
		{"last value", Lost, func(s *story) { s.write("a", "1"); s.read(0, s.write("b", "2")) }},
		{"superseded by an aborted record", Lost, func(s *story) { s.write("a", "1"); s.writeIn(s.model.Begin(), "a", "2"); s.read(0) }},
		{"perhaps superseded", "", func(s *story) { s.write("a", "1"); s.send(2, "a", "2", nil); s.read(0, s.write("b", "3")) }},
		{"superseded by a lost request", Lost, func(s *story) { s.write("a", "1"); s.send(1, "a", "2", nil); s.wait(); s.read(0, s.write("b", "3")) }},
		{"superseded by an earlier request", Lost, func(s *story) { s.send(0, "a", "1", nil); s.write("a", "2"); s.read(0) }},
		{"old tombstone", "", func(s *story) { s.write("a", "1"); s.write("a", ""); s.wait(); s.read(0) }},
		{"recent tombstone", Lost, func(s *story) { s.write("a", "1"); s.write("a", ""); s.read(0) }},
		{"missed tombstone", Revived, func(s *story) { r := s.write("a", "1"); s.write("a", ""); s.wait(); s.read(0, r) }},
	})
}
