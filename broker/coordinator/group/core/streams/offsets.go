package streams

import (
	"slices"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
)

// MayCommit implements kind.Group.
func (g *Group) MayCommit(c *kind.Commit) errcode.Code {
	return kind.MayCommit(g.members, c, g.ownedSince)
}

// ownedSince returns the epoch at which the member received the active task for a partition, or false if it does not own the task.
func (g *Group) ownedSince(m *Member, p kind.Partition) (int32, bool) {
	subtopologyID, isInput := g.subtopologyOf[p.Name]
	t := Task{Subtopology: subtopologyID, Partition: p.Number}
	for _, tasks := range []Roles{m.Assigned, m.Revoking} {
		if i, ok := slices.BinarySearchFunc(tasks[Active], t, compare); ok && isInput {
			return tasks[Active][i].Epoch, true
		}
	}
	return 0, false
}

// MayFetch implements kind.Group.
func (g *Group) MayFetch(member *string, epoch int32) errcode.Code {
	return kind.MayFetch(g.members, member, epoch)
}
