package history

import (
	"testing"
	"time"
)

func TestFailover(t *testing.T) {
	afterFirst := RecoveryPoint{End: 1, Stable: 1}
	overwrite := func(s *story, point RecoveryPoint, value string) (first, second Record) {
		first, second = s.write("a", "1"), s.write("a", value)
		s.wait()
		s.FailOver(point)
		return first, second
	}
	commit := func(s *story) { x := s.model.Begin(); s.writeIn(x, "a", "1"); x.Committed() }
	judge(t, Policy{Retention: Forever, Tombstones: time.Minute}, []verdict{
		{"suffix replaced", "", func(s *story) { r, _ := overwrite(s, afterFirst, ""); s.read(0, r, s.write("b", "1")) }},
		{"suffix not truncated", Lost, func(s *story) { _, r := overwrite(s, afterFirst, "2"); s.write("b", "1"); s.Stored("", r) }},
		{"prefix lost", Lost, func(s *story) { s.write("a", "1"); s.FailOver(afterFirst); s.read(0) }},
		{"compacted before it was mirrored", "", func(s *story) { overwrite(s, afterFirst, "2"); s.read(0) }},
		{"compacted only on the old source", Lost, func(s *story) { r, _ := overwrite(s, afterFirst, "2"); s.read(0, r); s.read(0) }},
		{"missed tombstone", Revived, func(s *story) { r, _ := overwrite(s, RecoveryPoint{End: 2}, ""); s.read(0, r) }},
		{"reported as suspect", "", func(s *story) { r, _ := overwrite(s, RecoveryPoint{End: 2, Suspect: true}, ""); s.read(0, r) }},
		{"last value lost while suspect", Lost, func(s *story) {
			s.write("a", "1")
			s.FailOver(RecoveryPoint{End: 1, Stable: 1, Suspect: true})
			s.read(0)
		}},
		{"reported as aborted", "", func(s *story) { commit(s); s.FailOver(RecoveryPoint{End: 1}); s.read(0) }},
		{"silently aborted", Lost, func(s *story) { commit(s); s.FailOver(afterFirst); s.read(0) }},
	})
}

func TestMirrorGap(t *testing.T) {
	judge(t, Policy{Retention: Retention{60_000, Unlimited}}, []verdict{
		{"accepted", "", func(s *story) { s.write("a", "1"); s.wait(); s.AcceptedGap(s.now); s.read(0) }},
		{"not reported", Lost, func(s *story) { s.write("a", "1"); s.wait(); s.read(0) }},
		{"not expired", Lost, func(s *story) { s.write("a", "1"); s.AcceptedGap(s.now); s.read(0) }},
	})
}
