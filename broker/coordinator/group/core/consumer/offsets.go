package consumer

import (
	"slices"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
)

// MayCommit implements kind.Group (ConsumerGroup.validateOffsetCommit). A member with an older epoch may commit partitions that it has owned since
// that epoch (KIP-1251).
func (g *Group) MayCommit(c *kind.Commit) errcode.Code {
	if c.Epoch < 0 && g.members.Len() == 0 || c.Transactional && c.Epoch == -1 && c.Member == "" && c.Instance == nil {
		return errcode.None // an admin client, or an old producer that does not identify the member
	}
	m := g.member(c.Member)
	stale := errcode.StaleMemberEpoch
	switch {
	case m == nil:
		return errcode.UnknownMemberID
	case m.Classic != nil || c.Transactional && c.Version < 6: // TxnOffsetCommit supports STALE_MEMBER_EPOCH from v6
		stale = errcode.IllegalGeneration
	case !c.Transactional && c.Version < 9:
		return errcode.UnsupportedVersion
	}
	notOwned := func(p kind.Partition) bool {
		since, ok := epochOf(m.Assigned, p.Topic, p.Number)
		if !ok {
			since, ok = epochOf(m.Revoking, p.Topic, p.Number)
		}
		return !ok || c.Epoch < since
	}
	if c.Epoch == m.Epoch || c.Epoch < m.Epoch && !slices.ContainsFunc(c.Partitions, notOwned) {
		return errcode.None
	}
	return stale
}

// MayFetch implements kind.Group (ConsumerGroup.validateOffsetFetch).
func (g *Group) MayFetch(member *string, epoch int32) errcode.Code {
	if member == nil && epoch <= 0 {
		return errcode.None // an admin client, or a version that does not identify the member
	}
	m := g.member(kind.Text(member))
	switch {
	case m == nil:
		return errcode.UnknownMemberID
	case m.Epoch == epoch:
		return errcode.None
	case m.Classic != nil:
		return errcode.IllegalGeneration
	}
	return errcode.StaleMemberEpoch
}
