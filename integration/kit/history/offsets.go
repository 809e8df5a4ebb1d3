package history

import (
	"fmt"
	"time"
)

// The checks of committed offsets.
const (
	LostCommit  Check = "lost-commit"
	CopiedTwice Check = "copied-twice"
)

// CheckCommit judges the offset that a coordinator returns for a group. It must not be below the last acknowledged commit, or above the highest offset
// that a member can have sent.
func CheckCommit[O ~int64](fetched, acknowledged, highest O) error {
	switch {
	case fetched < acknowledged:
		return fmt.Errorf("the committed offset is %d, although the commit of %d was acknowledged", fetched, acknowledged)
	case fetched > highest:
		return fmt.Errorf("the committed offset is %d, although no member has committed more than %d", fetched, highest)
	}
	return nil
}

// Commits holds the offset commits of one group for one partition. Unlike a Model, it is not safe for concurrent use.
type Commits struct {
	// sent has the offsets of all requests. The value is true if a request may still arrive, and overwrite a later commit.
	sent                  map[Offset]bool
	highest, acknowledged Offset
}

// Committing must be called before a commit is sent. It returns false if the offset would not advance, and must not be sent.
func (c *Commits) Committing(next Offset) bool {
	if next <= c.highest {
		return false
	}
	if c.sent == nil {
		c.sent = map[Offset]bool{}
	}
	c.highest, c.sent[next] = next, true
	return true
}

// Committed reports that a commit was acknowledged. retried is true if the request may have been sent more than once.
func (c *Commits) Committed(next Offset, retried bool) {
	c.acknowledged, c.sent[next] = max(c.acknowledged, next), retried
}

// Expiring reports that the cluster may have expired the offset.
func (c *Commits) Expiring() { c.acknowledged = 0 }

// Check judges a fetched offset, which is zero or negative if the group has none. No commit may have been acknowledged since it was requested.
func (c *Commits) Check(fetched Offset) error {
	switch inFlight, sent := c.sent[fetched]; {
	case fetched > 0 && !sent:
		return fmt.Errorf("no member has committed its offset %d", fetched)
	case inFlight:
		return nil
	}
	return CheckCommit(max(fetched, 0), c.acknowledged, c.highest)
}

// CopiedRange is a transaction that has consumed the records from First up to End, has written records, and has tried to commit the offset End.
type CopiedRange struct {
	Transaction *Transaction
	First, End  Offset
	// MayRewind is true if the previous offset may have expired, and MaySkip if the leader may have lacked a prefix of its log.
	MayRewind, MaySkip bool
}

// AuditCopies checks that successive transactions have processed each record of the partition exactly once. Readers reveal which transactions were
// committed, so an offset that is committed without its records leaves a gap, and the reverse leaves an overlap.
func (p *Partition) AuditCopies(copies []CopiedRange, now time.Time) {
	var least, most Offset // the range of the committed offset
	for _, c := range copies {
		p.model.mu.Lock()
		result := c.Transaction.outcome
		p.model.mu.Unlock()
		if c.MayRewind {
			least = 0
		}
		if result != committed && result != undecided {
			continue
		}
		if !c.MaySkip {
			p.Skipped("the output of the transactional copier", most, c.First, now)
		}
		if most = max(most, c.End); result == committed {
			if c.First < least {
				p.model.fail(CopiedTwice, "%s: the copier continues at offset %d, but a committed transaction has copied up to %d", p, c.First, least)
			}
			least = c.End
		}
	}
}

// MayBeDeleted reports whether the log start offset may have passed a known record.
func (p *Partition) MayBeDeleted(at Offset, now time.Time) bool {
	p.model.mu.Lock()
	defer p.model.mu.Unlock()
	p.topic.expire(now)
	return p.byOffset[at] != nil && p.expired(p.byOffset[at])
}
