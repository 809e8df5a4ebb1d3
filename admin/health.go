package admin

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Health is what is wrong with a cluster.
type Health struct {
	Healthy bool `json:"healthy"`
	// Brokers are those that do their work, Missing those that are registered or have
	// replicas and do not.
	Brokers    []int32   `json:"brokers"`
	Missing    []int32   `json:"missing_brokers"`
	Partitions int       `json:"partitions"`
	Findings   []Finding `json:"findings"`
	// Warnings are of what works now and will not always, or is less safe than it seems; they
	// alone are not unhealthy.
	Warnings []Finding `json:"warnings"`
	// NotPreferred counts partitions that are led by another replica than the first,
	// which is in sync and could lead; it alone is not unhealthy.
	NotPreferred int `json:"not_led_by_preferred"`

	fenced []int32 // the Missing brokers that are running
}

// Finding is one thing that is wrong.
type Finding struct {
	// Of says with what: OfPartitions, or another one of the Of constants.
	Of      string `json:"of"`
	Problem string `json:"problem"`
	// Meaning says what does not work, and Remedy what to do.
	Meaning    string   `json:"meaning"`
	Remedy     string   `json:"remedy"`
	Advice     []Advice `json:"-"` // the steps of Remedy that this package has
	Partitions []string `json:"partitions"`

	// Brokers are the brokers involved, such as the replicas that offline partitions wait for.
	Brokers []int32 `json:"brokers,omitempty"`

	// The remaining fields are set for conditions that nodes report themselves. Kind is a stable name such as "log-lost",
	// and ReportedBy lists the nodes that report it.
	Kind       string  `json:"kind,omitempty"`
	ReportedBy []int32 `json:"reported_by,omitempty"`
	// OmittedPartitions counts the affected partitions that did not fit in a node's report.
	OmittedPartitions int `json:"omitted_partitions,omitempty"`

	certificate certificate // that it is about, if any
}

// What findings are of.
const (
	OfControllers = "controllers"
	OfBroker      = "broker"
	OfPartitions  = "partitions"
)

// problems are the conditions of partitions that have a leader, worst first. Each partition is listed under the first
// that applies.
var problems = []Finding{
	{Of: OfPartitions, Problem: "under min ISR", Meaning: "acks=all is refused"},
	{Of: OfPartitions, Problem: "at min ISR", Meaning: "the loss of one more replica stops acks=all"},
	{Of: OfPartitions, Problem: "under-replicated", Meaning: "a replica is behind or gone, so that there are fewer copies than asked for"},
}

// Health looks at the controllers, every broker, its disks, and every partition. What the brokers
// tell of partitions is only as new as the last word that they have of a controller, and
// they go on telling it when nobody lives: so each is asked whether it is there.
func (c *Cluster) Health(ctx context.Context) (*Health, error) {
	var quorum quorumView
	var asked sync.WaitGroup
	asked.Go(func() { quorum = c.lookAtQuorum(ctx) })
	brokers, err := c.Brokers(ctx)
	asked.Wait()
	if err != nil {
		return nil, err
	}
	if quorum.through == "" {
		return c.health(ctx, brokers, &quorum)
	}
	// The first broker is isolated and its metadata is out of date, so the check continues through another one.
	access := c.access
	access.Brokers = []string{quorum.through}
	other, err := Connect(ctx, access)
	if err != nil {
		return nil, err
	}
	defer other.Close()
	if brokers, err = other.Brokers(ctx); err != nil {
		return nil, err
	}
	return other.health(ctx, brokers, &quorum, isolatedFinding(c.access.Brokers[0], brokers, quorum.leader))
}

// health is Health once the brokers and the quorum are known. The list of findings starts with the given ones.
func (c *Cluster) health(ctx context.Context, brokers []BrokerInfo, quorum *quorumView, findings ...Finding) (*Health, error) {
	h := &Health{Brokers: []int32{}, Missing: []int32{}, Findings: append([]Finding{}, findings...), Warnings: []Finding{}}
	if quorum.wrong != nil {
		h.Findings = append(h.Findings, *quorum.wrong)
	}
	m, err := c.metadata(ctx)
	if err != nil {
		return nil, err
	}
	needed, throttled, err := c.checkedConfigs(ctx, m.Topics.Names())
	if err != nil {
		return nil, err
	}
	adding := map[place]int{}
	if quorum.active { // else nothing moves, and nobody could tell
		moving, err := c.Moves(ctx)
		if err != nil {
			return nil, err
		}
		for _, one := range moving {
			adding[place{one.Topic, one.Partition}] = len(one.Adding)
		}
	}
	h.lookAtBrokers(brokers, m.Topics)
	disks, offline := c.lookAtDisks(ctx, brokers)
	controllers := quorum.beside(brokers)
	h.Findings = append(append(h.Findings, disks...), c.lookAtControllerDisks(ctx, controllers)...) // not null in JSON
	h.lookAtSecurity(ctx, c, brokers, controllers)
	h.addReports(c.collectProblems(ctx, brokers, controllers, quorum))
	h.lookAtOffline(m.Topics, &outage{
		reported: h.takeElectionReports(), eligible: c.eligibleReplicas(ctx, m.Topics), failedDisks: offline, noController: !quorum.active,
	})
	h.lookAtPartitions(m.Topics, needed, adding, offline)
	if quorum.active {
		if err := h.lookAtLeftovers(ctx, c, m.Topics, throttled); err != nil {
			return nil, err
		}
	}
	if quorum.active && len(h.Missing) == 0 {
		if err := h.lookAtDurability(ctx, c, m.Topics, needed); err != nil {
			return nil, err
		}
	}
	h.lookAtTransactions(ctx, c, m.Topics)
	h.lookAtGroups(ctx, c, brokers)
	if !quorum.active {
		h.postponeChanges()
	}
	h.Healthy = len(h.Findings) == 0
	return h, nil
}

// postponeChanges removes the advice that only an active controller can carry out.
func (h *Health) postponeChanges() {
	for i := range h.Findings {
		f := &h.Findings[i]
		before := len(f.Advice)
		f.Advice = slices.DeleteFunc(f.Advice, func(a Advice) bool {
			return slices.Contains([]Step{MovePartitions, EmptyBroker, LeadElsewhere, Unregister}, a.Step)
		})
		if len(f.Advice) < before {
			f.Remedy += ". Changes to brokers and replicas need an active controller, so restore the quorum first"
		}
	}
}

// lookAtPartitions finds what is wrong with each partition that has a leader.
// adding counts the replicas that moves
// add, and offline are the brokers with a log directory that has failed.
func (h *Health) lookAtPartitions(topics kadm.TopicDetails, needed map[string]int, adding map[place]int, offline []int32) {
	found, lacking := make([][]string, len(problems)), make([][]int32, len(problems))
	for _, t := range topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			h.Partitions++
			if i := worstProblem(p, needed[t.Topic], adding[place{p.Topic, p.Partition}]); i >= 0 {
				found[i], lacking[i] = append(found[i], nameOfPartition(p.Topic, p.Partition)), append(lacking[i], without(p.Replicas, p.ISR)...)
			}
			if p.Leader >= 0 && len(p.Replicas) > 0 && p.Leader != p.Replicas[0] && slices.Contains(p.ISR, p.Replicas[0]) {
				h.NotPreferred++
			}
		}
	}
	for i, partitions := range found {
		if len(partitions) > 0 {
			f := problems[i]
			f.Partitions, f.Remedy = partitions, h.bringBack(lacking[i], offline)
			f.Advice = []Advice{{Step: ShowReplicas, Topic: partitions[0][:strings.LastIndexByte(partitions[0], '-')]}}
			h.Findings = append(h.Findings, f)
		}
	}
}

// bringBack says how the replicas of some brokers come back.
func (h *Health) bringBack(brokers, offline []int32) string {
	brokers = slices.Sorted(slices.Values(brokers))
	var missing, fenced, failed, behind []string
	for _, id := range slices.Compact(brokers) {
		of := &behind
		switch {
		case slices.Contains(h.fenced, id):
			of = &fenced
		case slices.Contains(h.Missing, id):
			of = &missing
		case slices.Contains(offline, id):
			of = &failed
		}
		*of = append(*of, strconv.Itoa(int(id)))
	}
	var steps []string
	if len(missing) > 0 {
		steps = append(steps, "start the brokers that are missing (broker "+strings.Join(missing, ", ")+")")
	}
	if len(fenced) > 0 {
		steps = append(steps, "wait for the fenced brokers to rejoin, or check their logs (broker "+strings.Join(fenced, ", ")+")")
	}
	if len(failed) > 0 {
		steps = append(steps, "repair or replace the failed disk (broker "+strings.Join(failed, ", ")+"), and start the broker again")
	}
	if len(behind) > 0 {
		steps = append(steps, "wait for replicas that catch up, or look for a slow disk or network (broker "+strings.Join(behind, ", ")+")")
	}
	return strings.Join(steps, "; ")
}

func nameOfPartition(topic string, partition int32) string {
	return topic + "-" + strconv.Itoa(int(partition))
}

// worstProblem is the index of the worst one, -1 for none or for an offline partition.
// One replica with
// min.insync.replicas 1 is what was asked for, and not at its minimum. Replicas that a
// move adds are not missing before it ends.
func worstProblem(p kadm.PartitionDetail, needed, adding int) int {
	asked := len(p.Replicas) - adding
	needed = min(max(needed, 1), len(p.Replicas)) // as the leader counts it (Partition.effectiveMinIsr)
	switch isr := len(p.ISR); {
	case p.Leader < 0:
	case isr < needed:
		return 0
	case isr == needed && isr < asked:
		return 1
	case isr < asked:
		return 2
	}
	return -1
}
