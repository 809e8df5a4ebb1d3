package streams

import (
	"slices"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
)

// MayCommit implements kind.Group (StreamsGroup.validateOffsetCommit). A member with an older epoch may commit for tasks that it has owned since that
// epoch (KIP-1251).
func (g *Group) MayCommit(c *kind.Commit) errcode.Code {
	if c.Epoch < 0 && g.members.Len() == 0 || c.Transactional && c.Epoch == -1 && c.Member == "" && c.Instance == nil {
		return errcode.None // an admin client, or an old producer that does not identify the member
	}
	m := g.member(c.Member)
	notOwnedSince := func(p kind.Partition) bool { return g.notOwnedSince(m, c.Epoch, p) }
	switch {
	case m == nil:
		return errcode.UnknownMemberID
	case !c.Transactional && c.Version < 9:
		return errcode.UnsupportedVersion
	case c.Epoch == m.Epoch, c.Epoch < m.Epoch && !slices.ContainsFunc(c.Partitions, notOwnedSince):
		return errcode.None
	case c.Transactional && c.Version < 6: // TxnOffsetCommit supports STALE_MEMBER_EPOCH from v6
		return errcode.IllegalGeneration
	}
	return errcode.StaleMemberEpoch
}

// notOwnedSince reports whether the member has not owned the active task for a partition since the given epoch.
func (g *Group) notOwnedSince(m *Member, epoch int32, p kind.Partition) bool {
	subtopologyID, isInput := g.subtopologyOf[p.Name]
	t := Task{Subtopology: subtopologyID, Partition: p.Number}
	for _, tasks := range []Roles{m.Assigned, m.Revoking} {
		if i, ok := slices.BinarySearchFunc(tasks[Active], t, compare); ok && isInput {
			return epoch < tasks[Active][i].Epoch
		}
	}
	return true
}

// MayFetch implements kind.Group (StreamsGroup.validateOffsetFetch).
func (g *Group) MayFetch(member *string, epoch int32) errcode.Code {
	if member == nil && epoch <= 0 {
		return errcode.None // an admin client, or a version that does not identify the member
	}
	m := g.member(kind.Text(member))
	switch {
	case m == nil:
		return errcode.UnknownMemberID
	case m.Epoch != epoch:
		return errcode.StaleMemberEpoch
	}
	return errcode.None
}
