package metadata

import (
	"maps"
	"testing"

	"kvorum/internal/kafka"
)

// TestDiffSkipsOnlyUnchangedTopics compares Diff with the differences between the complete trees, for each step of a log in which topics change.
func TestDiffSkipsOnlyUnchangedTopics(t *testing.T) {
	m := openMetadata(t, apacheDir(t, "4.3.1-main"))
	var states []*State
	for _, at := range []kafka.Offset{20, 40, 60, 80, 100, 150, 200, EndOfLog} {
		s, err := m.StateAt(at)
		if err != nil {
			t.Fatal(err)
		}
		states = append(states, s)
	}
	changedInPlace := 0
	for _, path := range []string{"/", "/topics", "topics/t-plain/", "/topics/t-plain/0"} {
		for _, before := range states[:len(states)-1] {
			after := states[len(states)-1]
			got := values(t, before, path)
			if err := Diff(before, after, path, func(d Difference) error {
				if delete(got, d.Path); d.After != nil {
					got[d.Path] = *d.After
				}
				if path == "/topics" && d.Before != nil && d.After != nil {
					changedInPlace++
				}
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			if want := values(t, after, path); !maps.Equal(got, want) {
				t.Errorf("%s from offset %d: applying the differences gives\n%v\nwant\n%v", path, before.Image.At().Offset, got, want)
			}
		}
	}
	if changedInPlace == 0 {
		t.Error("no existing partition changed, so the test does not cover the comparison of topics")
	}
}

func TestStatesAtMatchesSeparateReplays(t *testing.T) {
	m := openMetadata(t, apacheDir(t, "4.3.1-main"))
	offsets := []kafka.Offset{20, 21, 60, 150, EndOfLog}
	for _, a := range offsets {
		for _, b := range offsets {
			atA, atB, err := StatesAt(m, a, b)
			if err != nil {
				t.Fatal(err)
			}
			for at, got := range map[kafka.Offset]*State{a: atA, b: atB} {
				want, err := m.StateAt(at)
				if err != nil {
					t.Fatal(err)
				}
				if got.Image.At() != want.Image.At() || got.OpenTransaction != want.OpenTransaction || !maps.Equal(values(t, got, "/"), values(t, want, "/")) {
					t.Errorf("offsets %d and %d: the state at %d differs from a separate replay", a, b, at)
				}
			}
		}
	}
}

func values(t *testing.T, s *State, path string) map[string]string {
	t.Helper()
	all := map[string]string{}
	if err := leavesAt(s.Tree(), path, func(at, value string) error {
		all[at] = value
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return all
}
