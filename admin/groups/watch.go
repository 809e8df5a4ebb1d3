package groups

import (
	"context"
	"slices"
	"time"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/internal/clock"
)

// Event is a change in a group.
type Event struct {
	TimeMs int64  `json:"time_ms"` // when the change was observed, by the local clock
	Group  string `json:"group"`
	// Kind is one of the Group constants. It determines which other fields are set.
	Kind string `json:"kind"`

	State           string `json:"state,omitempty"`
	Epoch           int32  `json:"epoch,omitempty"` // the group epoch, or the member's epoch
	AssignmentEpoch int32  `json:"assignment_epoch,omitempty"`
	Members         *int   `json:"members,omitempty"`
	TotalLag        *int64 `json:"total_lag,omitempty"`
	// LagIncomplete is set if TotalLag omits a partition whose lag is unknown.
	LagIncomplete bool `json:"lag_incomplete,omitempty"`

	Member     string `json:"member_id,omitempty"`
	InstanceID string `json:"instance_id,omitempty"`
	ClientID   string `json:"client_id,omitempty"`
	Host       string `json:"host,omitempty"`
	// Revoked lists the partitions that the member lost, and Taken lists the partitions that it gained.
	Revoked []string `json:"revoked,omitempty"`
	Taken   []string `json:"taken,omitempty"`

	// Reason is the cause of a rebalance, or the reason why the group could not be described.
	Reason string `json:"reason,omitempty"`
}

// Values of Event.Kind.
const (
	GroupIs         = "group"    // the group's state, epochs, member count and lag
	GroupJoined     = "joined"   // a member joined
	GroupLeft       = "left"     // a member left; Revoked holds its partitions
	GroupMoved      = "member"   // a member's epoch or assignment changed
	GroupRebalanced = "reason"   // the cause of a rebalance; only kvorum brokers report it
	GroupUnknown    = "no-group" // the group does not exist or could not be described
)

const (
	// watchInterval is the polling interval for a group. lagInterval is the interval for its lag, which requires requests to all partition leaders.
	watchInterval = 500 * time.Millisecond
	lagInterval   = 5 * time.Second
)

// Watch calls each for every change of a group, until each returns an error or ctx ends, which is not an error. It keeps polling if the group
// does not exist yet or the brokers do not respond.
func Watch(ctx context.Context, c connection.Cluster, name string, each func(Event) error) error {
	w := &groupWatch{name: name}
	for {
		w.poll(ctx, conn.Of(c))
		if ctx.Err() != nil {
			return nil
		}
		now := time.Now().UnixMilli()
		for _, e := range w.events {
			e.TimeMs, e.Group = now, name
			if err := each(e); err != nil {
				return err
			}
		}
		if !clock.Sleep(ctx, watchInterval) {
			return nil
		}
	}
}

// groupWatch holds the last observed state of a group.
type groupWatch struct {
	name       string
	last       *Group // nil before the first successful poll
	why        string // the last error, if the group could not be described
	lag        int64
	incomplete bool // whether lag omits a partition
	lagAt      time.Time
	reportedMs int64 // time of the last reported rebalance, in Unix milliseconds
	events     []Event
}

func (w *groupWatch) poll(ctx context.Context, c *conn.Cluster) {
	w.events = nil
	g, err := groupNow(ctx, c, w.name)
	if err != nil {
		if why := err.Error(); why != w.why {
			w.why, w.last = why, nil
			w.events = []Event{{Kind: GroupUnknown, Reason: why}}
		}
		return
	}
	w.why = ""
	changes := groupChanges(w.last, &g)
	same := w.last != nil && w.last.State == g.State && w.last.Epoch == g.Epoch && w.last.AssignmentEpoch == g.AssignmentEpoch &&
		len(w.last.Members) == len(g.Members)
	if same && len(changes) == 0 && time.Since(w.lagAt) < lagInterval {
		return
	}
	full, err := Describe(ctx, c, w.name)
	if err != nil || len(full) == 0 {
		return // the group or its coordinator is gone; the next poll reports it
	}
	w.events = append(w.reasons(full[0].Rebalances), changes...)
	if !same || full[0].TotalLag != w.lag || full[0].LagIncomplete != w.incomplete {
		members, lag := len(g.Members), full[0].TotalLag
		w.events = append(w.events, Event{
			Kind: GroupIs, State: g.State, Epoch: g.Epoch, AssignmentEpoch: g.AssignmentEpoch, Members: &members, TotalLag: &lag,
			LagIncomplete: full[0].LagIncomplete,
		})
	}
	w.last, w.lag, w.incomplete, w.lagAt = &g, full[0].TotalLag, full[0].LagIncomplete, time.Now()
}

// reasons returns events for the rebalances that have not been reported yet. At the start of the watch, it reports only the latest one.
func (w *groupWatch) reasons(all []Rebalance) (events []Event) {
	if w.reportedMs == 0 {
		all = all[max(len(all)-1, 0):]
	}
	for _, r := range all {
		if r.TimeMs > w.reportedMs {
			events = append(events, Event{Kind: GroupRebalanced, Epoch: r.Epoch, Members: &r.Members, Reason: r.Reason})
		}
	}
	if len(all) > 0 {
		w.reportedMs = all[len(all)-1].TimeMs
	}
	return events
}

// groupNow describes a group of any type without its offsets, which is cheaper.
func groupNow(ctx context.Context, c *conn.Cluster, name string) (Group, error) {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	g, err := describeOne(ctx, c, name)
	return g, groupError("watch", name, err)
}

// groupChanges returns the membership and assignment changes between two states. A classic group reports no assignments during a rebalance, so
// assignment changes are reported after it completes.
func groupChanges(before, now *Group) []Event {
	if before == nil {
		before = &Group{}
	}
	oldMembers, newMembers := byID(before.Members), byID(now.Members)
	var joined, moved, left []Event
	of := func(kind string, m *Member) Event {
		return Event{Kind: kind, Member: m.ID, InstanceID: m.InstanceID, ClientID: m.ClientID, Host: m.Host}
	}
	busy := now.State == "PreparingRebalance" || now.State == "CompletingRebalance"
	for i := range now.Members {
		m := &now.Members[i]
		old := oldMembers[m.ID]
		if old == nil {
			joined = append(joined, of(GroupJoined, m))
			old = &Member{}
		}
		if busy {
			m.Assigned, m.Partitions = old.Assigned, old.Partitions
			continue
		}
		e := of(GroupMoved, m)
		e.Epoch, e.Revoked, e.Taken = m.Epoch, difference(old.Assigned, m.Assigned), difference(m.Assigned, old.Assigned)
		if len(e.Revoked)+len(e.Taken) > 0 || m.Epoch != old.Epoch {
			moved = append(moved, e)
		}
	}
	for i := range before.Members {
		if m := &before.Members[i]; newMembers[m.ID] == nil {
			e := of(GroupLeft, m)
			e.Revoked = m.Assigned
			left = append(left, e)
		}
	}
	return slices.Concat(joined, left, moved)
}

// byID indexes members by ID.
func byID(members []Member) map[string]*Member {
	of := make(map[string]*Member, len(members))
	for i := range members {
		of[members[i].ID] = &members[i]
	}
	return of
}

// difference returns the elements of a that are not in b.
func difference(a, b []string) (rest []string) {
	has := make(map[string]bool, len(b))
	for _, s := range b {
		has[s] = true
	}
	for _, s := range a {
		if !has[s] {
			rest = append(rest, s)
		}
	}
	return rest
}
