package replica

import (
	"fmt"
	"slices"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/problem"
	"kvorum/metadatalog/replication"
)

// HasSpaceToFollow implements follower.Replica. The copy of a reassignment stops above the threshold, so that it never makes the broker reject the produce
// requests of other partitions.
func (p *Partition) HasSpaceToFollow(bytes int) bool {
	return p.Log().HasSpaceFor(storage.Followers, bytes) && !p.followerIs(p.reassignmentLacksSpace)
}

// reassignmentLacksSpace reports whether a reassignment is adding the replica on a disk that has no space for copies. That excludes a replica for which writes
// may wait. The caller must hold mu.
func (p *Partition) reassignmentLacksSpace(f *core.Follower) bool {
	if f.HasCaughtUp() || p.Log().HasSpaceFor(storage.Reassignments, 0) {
		return false
	}
	self, state := p.owner.self, p.owner.image.Load().Partition(p.topicID, p.name.Partition)
	return state != nil && slices.Contains(state.Adding, self) && !slices.Contains(state.ISR, self) && !slices.Contains(state.ELR, self)
}

// ReassignmentProblems reports the reassignments that wait for disk space on this broker.
func (ps *Partitions) ReassignmentProblems() (all []problem.Problem) {
	if !ps.dirs.NeedsSpace(100) {
		return nil
	}
	raising := slices.Collect(replication.AwaitingRaise(ps.image.Load()))
	for _, p := range ps.Hosted() {
		if !p.followerIs(p.reassignmentLacksSpace) {
			continue
		}
		remedy := fmt.Sprintf("free up disk space, or run `kvorum partitions cancel --topics %s`", p.name.Topic)
		if slices.Contains(raising, p.topicID) {
			remedy += ", which also ends the automatic raise of the topic's replication factor"
		}
		all = append(all, problem.Problem{
			Kind: problem.DiskFilling, Brokers: []int32{int32(ps.self)}, Partitions: []string{p.name.String()},
			Summary: fmt.Sprintf("broker %d has stopped copying new replicas of topic %s, because they do not fit on its disk", ps.self, p.name.Topic),
			Impact:  "the reassignment waits, and continues if there is more free space", Remedy: remedy,
		})
	}
	return problem.Merge(all)
}
