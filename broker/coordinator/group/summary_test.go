package group

import (
	"fmt"
	"testing"
	"testing/synctest"

	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

func TestUnavailablePartitionHidesOnlyItsOwnGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, second := newGroups(t, memlog.New(t)), memlog.New(t)
		g.SetPartitions(2)
		elect := func() {
			l := second.Lead()
			g.Elect(1, l.Epoch, l)
			synctest.Wait()
		}
		elect()
		for id, want := range map[string]kafka.PartitionID{"a": 1, "b": 0} {
			if p, err := g.PartitionOf(id); p != want || err != nil {
				t.Fatalf("group %s is in partition %d, want %d: %v", id, p, want, err)
			}
			if code := g.commit(id, "t", 0, 7); code != errcode.None {
				t.Fatal(code)
			}
		}
		check := func(when string, limit int, want string) {
			t.Helper()
			if got := fmt.Sprint(g.Summaries(t.Context(), limit)); got != want {
				t.Errorf("%s: got %s, want %s", when, got, want)
			}
		}
		second.Loading = make(chan struct{})
		elect()
		check("while loading", 10, "[{b 0 map[t-0:7]}]")
		close(second.Loading)
		synctest.Wait()
		check("after loading", 10, "[{a 0 map[t-0:7]} {b 0 map[t-0:7]}]")
		check("with a limit", 1, "[{a 0 map[t-0:7]}]")

		// The new leader's log ends with a commit that is not replicated yet.
		second.Hold(true)
		go g.commit("a", "t", 0, 8)
		synctest.Wait()
		elect()
		check("before the log is committed", 10, "[{a 0 map[t-0:7]} {b 0 map[t-0:7]}]")
		g.Close()
	})
}
