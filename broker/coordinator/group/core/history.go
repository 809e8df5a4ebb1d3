package core

import (
	"slices"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/rebalancelog"
)

// maxHistories limits the number of groups per partition that have a rebalance history. A history takes 1 to 2 kB, and a cluster typically has 50
// partitions. The groups that rebalanced most recently keep their histories.
const maxHistories = 1000

// Rebalanced is a task that asks the shell to log a rebalance.
type Rebalanced struct {
	Group string
	rebalancelog.Rebalance
}

// addCause records a cause of the group's current or next rebalance.
func (t *step) addCause(id string, c rebalancelog.Cause) {
	p, known := t.histories.Get(id)
	if !known && t.histories.Len() >= maxHistories {
		t.evictHistory()
	}
	t.histories.Set(id, p.With(c))
}

// recordRebalance completes a history entry with the causes recorded so far. It is called when the members have new assignments or are about to fetch
// them.
func (t *step) recordRebalance(id string, epoch int32, members int) {
	if !t.histories.Find(id).Pending() {
		t.addCause(id, rebalancelog.Cause{Why: rebalancelog.Coordinator, Detail: "resumed a pending rebalance"})
	}
	p, done := t.histories.Find(id).Done(t.env.WallMs, epoch, members)
	t.histories.Set(id, p)
	t.out.Tasks = append(t.out.Tasks, Rebalanced{id, done})
}

// evictHistory evicts the history of the group that rebalanced least recently.
func (t *step) evictHistory() {
	oldest, lastMs := "", int64(0)
	for id, p := range t.histories.Scan {
		if ms := p.LastMs(); oldest == "" || ms < lastMs {
			oldest, lastMs = id, ms
		}
	}
	t.histories.Delete(oldest)
}

// pruneHistories removes the histories of deleted groups.
func (t *step) pruneHistories() {
	for _, id := range t.histories.Keys() {
		if !t.groups.Has(id) {
			t.histories.Delete(id)
		}
	}
}

// Rebalances returns the most recent rebalances of a group, oldest first.
func (s *State) Rebalances(id string) []rebalancelog.Rebalance {
	p := s.histories.Find(id)
	if p == nil {
		return nil
	}
	return slices.Clone(p.Rebalances)
}

// RebalanceLoops returns the groups that are in a rebalance loop, sorted by group ID.
func (s *State) RebalanceLoops(nowMs int64) []rebalancelog.RebalanceLoop {
	var found []rebalancelog.RebalanceLoop
	for id, p := range s.histories.Scan {
		if c, ok := p.DetectLoop(nowMs); ok {
			c.Group = id
			found = append(found, c)
		}
	}
	return found
}

// cause returns a rebalance cause that refers to the member.
func (m *member) cause(why rebalancelog.Why, detail string) rebalancelog.Cause {
	return rebalancelog.Cause{Why: why, Member: m.id, Instance: kind.Text(m.instance), ClientID: m.clientID, Host: m.clientHost, Detail: detail}
}
