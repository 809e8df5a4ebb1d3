package streams

import (
	"slices"
	"strconv"
	"strings"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/metadatalog/image"
)

// Rules holds the coordinator's configs for streams groups.
type Rules struct {
	MaxSize          int   // group.streams.max.size
	SessionTimeoutMs int32 // group.streams.session.timeout.ms
	Heartbeat        kind.HeartbeatInterval
	AssignmentMs     int32    // group.streams.assignment.interval.ms
	InitialDelayMs   int32    // group.streams.initial.rebalance.delay.ms
	Standbys         int32    // group.streams.num.standby.replicas
	Tags             []string // group.streams.rack.aware.assignment.tags
	TaskOffsetMs     int32    // group.streams.task.offset.interval.ms
	RecoveryLag      int64    // group.streams.acceptable.recovery.lag
}

// Defaults holds Apache Kafka's default values.
var Defaults = Rules{
	MaxSize: 1<<31 - 1, SessionTimeoutMs: 45_000, Heartbeat: kind.DefaultHeartbeatInterval, AssignmentMs: 1_000, InitialDelayMs: 3_000, TaskOffsetMs: 60_000,
	RecoveryLag: 10_000,
}

func rules(t *kind.Turn) *Rules { return t.Rules.(*Rules) }

// assignmentMs returns the minimum interval between two target assignments of the group.
func assignmentMs(t *kind.Turn) int32 {
	return t.Int("streams.assignment.interval.ms", rules(t).AssignmentMs)
}

// The configs that trigger a new assignment when they change, under the names used in records.
const (
	standbySetting = "num.standby.replicas"
	tagSetting     = "rack.aware.assignment.tags"
)

// currentSettings returns the group's current assignment configs.
func (g *Group) currentSettings(t *kind.Turn) []Pair {
	settings := []Pair{{standbySetting, strconv.Itoa(int(t.Int("streams."+standbySetting, rules(t).Standbys)))}}
	if tags := g.tags(t); len(tags) > 0 {
		settings = append(settings, Pair{tagSetting, strings.Join(tags, ",")})
	}
	return settings
}

// tags returns the client tag keys that members are required to have.
func (g *Group) tags(t *kind.Turn) []string {
	listed, ok := t.Topics.Config(image.Resource{Type: image.ResourceGroup, Name: g.id}, "streams."+tagSetting)
	if !ok {
		return rules(t).Tags
	}
	return strings.FieldsFunc(listed, func(r rune) bool { return r == ',' || r == ' ' })
}

// assign computes the target assignment for the group epoch, unless it already exists. If the assignment is delayed, assign returns the name of the
// delay, and a later heartbeat or timer computes it.
func (g *Group) assign(t *kind.Turn) (why string) {
	interval := int64(assignmentMs(t))
	switch {
	case g.waiting:
		return "initial rebalance delay"
	case g.target.Epoch >= g.epoch:
		return ""
	case g.target.ComputedMs != 0 && t.Age(g.target.ComputedMs) < interval:
		return "assignment interval"
	}
	t.AllowSplit()
	workers := g.workers()
	assigned := make([]Roles, len(workers)) // empty while topics are missing
	if g.layout.Problem == nil {
		assigned = Sticky(workers, g.layout.work(), g.standbys())
	}
	for i, tasks := range assigned {
		id := workers[i].ID
		if old, had := g.target.Of.Get(id); !had || !old.equal(tasks) {
			t.Write(kind.Key{Type: typeMemberTarget, Group: g.id, Part: id}, rolesValue(tasks))
		}
	}
	t.Write(kind.Key{Type: typeTarget, Group: g.id}, kind.EpochValue(g.epoch, t.WallMs))
	t.Assigned = g.epoch
	return ""
}

// workers returns the members as input for the assignor.
func (g *Group) workers() []Worker {
	workers := make([]Worker, 0, g.members.Len())
	for _, m := range g.members.Scan {
		workers = append(workers, Worker{ID: m.ID, Process: m.Process, Has: m.Assigned, Offsets: g.offsets.Find(m.ID).at})
	}
	return workers
}

// work returns the tasks to assign.
func (l *Layout) work() []Work {
	work := make([]Work, len(l.Parts))
	for i, p := range l.Parts {
		work[i] = Work{Subtopology: p.SubtopologyID, Tasks: p.Tasks, Stateful: len(p.StateChangelogTopics) > 0}
	}
	return work
}

// standbys returns the number of standby replicas for each stateful task.
func (g *Group) standbys() int {
	i := slices.IndexFunc(g.settings, func(s Pair) bool { return s.Key == standbySetting })
	if i < 0 {
		return 0
	}
	n, err := strconv.Atoi(g.settings[i].Value)
	if err != nil {
		return 0 // no coordinator writes an invalid number
	}
	return n
}
