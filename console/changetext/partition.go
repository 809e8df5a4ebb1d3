package changetext

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// partition is the state of a partition. Partition records, partition change records and the metadata tree all use these field names.
type partition struct {
	Leader       int32    `json:"leader"`
	Replicas     []int32  `json:"replicas"`
	ISR          []int32  `json:"isr"`
	Adding       []int32  `json:"addingReplicas"`
	Removing     []int32  `json:"removingReplicas"`
	ELR          []int32  `json:"eligibleLeaderReplicas"`
	LastKnownELR []int32  `json:"lastKnownElr"`
	Directories  []string `json:"directories"`
	Recovery     int8     `json:"leaderRecoveryState"`
}

// unknownLeader is the leader of a partition whose state is unknown, and of a change record that keeps the leader. Kafka uses -1 for no leader.
const unknownLeader = -2

func decodePartition(text string) partition { return decode(text, partition{Leader: unknownLeader}) }

// applyChange returns the state of a partition after a change record, which omits the fields that it does not change.
func applyChange(before *string, change string) string {
	p := partition{Leader: unknownLeader}
	if before != nil {
		p = decodePartition(*before)
	}
	text, _ := json.Marshal(decode(change, p)) // Numbers and strings can always be encoded.
	return string(text)
}

func (p *partition) leader() string {
	if p.Leader < 0 {
		return "none"
	}
	return fmt.Sprint(p.Leader)
}

func (p *partition) reassigning() bool { return len(p.Adding)+len(p.Removing) > 0 }

func partitionChange(name string, before, after *string) string {
	if after == nil {
		return name + " deleted"
	}
	now := decodePartition(*after)
	if before == nil {
		return name + " created with replicas " + list(now.Replicas)
	}
	was := decodePartition(*before)
	var changes []string
	switch {
	case now.reassigning() && !(slices.Equal(was.Adding, now.Adding) && slices.Equal(was.Removing, now.Removing)):
		changes = append(changes, "reassignment started (adding "+list(now.Adding)+", removing "+list(now.Removing)+")")
	case was.reassigning() && !now.reassigning():
		changes = append(changes, "reassignment "+reassignmentOutcome(&was, &now))
	}
	// If the earlier state is unknown, only the new values can be shown.
	known := was.Replicas != nil
	for _, field := range [][3]string{
		{"leader", was.leader(), now.leader()}, {"replicas", list(was.Replicas), list(now.Replicas)}, {"ISR", list(was.ISR), list(now.ISR)},
		{"ELR", list(was.ELR), list(now.ELR)}, {"last known ELR", list(was.LastKnownELR), list(now.LastKnownELR)},
	} {
		switch name, from, to := field[0], field[1], field[2]; {
		case from == to:
		case known:
			changes = append(changes, name+" "+from+" → "+to)
		default:
			changes = append(changes, name+" now "+to)
		}
	}
	switch {
	case now.Recovery > was.Recovery:
		changes = append(changes, "unclean election")
	case now.Recovery < was.Recovery:
		changes = append(changes, "leader recovered from an unclean election")
	}
	if slices.Equal(was.Replicas, now.Replicas) && !slices.Equal(was.Directories, now.Directories) {
		changes = append(changes, "log directory assignment changed")
	}
	if len(changes) == 0 {
		return name + ": epoch increased"
	}
	return name + ": " + strings.Join(changes, "; ")
}

// reassignmentOutcome tells a completed reassignment from a canceled one by the replicas that remain.
func reassignmentOutcome(was, now *partition) string {
	kept := func(id int32) bool { return slices.Contains(now.Replicas, id) }
	if slices.ContainsFunc(was.Removing, kept) || slices.ContainsFunc(was.Adding, func(id int32) bool { return !kept(id) }) {
		return "canceled"
	}
	return "completed"
}
