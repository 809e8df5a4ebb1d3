package health

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/advice"
	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/disklimit"
	"kvorum/admin/internal/rawconfigs"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/reassign"
	"kvorum/internal/problem"
)

// Report is the result of a cluster health check.
type Report struct {
	Healthy bool `json:"healthy"`
	// Brokers lists the brokers that are up. Missing lists the brokers that are registered or have replicas but are not up.
	Brokers    []int32   `json:"brokers"`
	Missing    []int32   `json:"missing_brokers"`
	Partitions int       `json:"partitions"`
	Findings   []Finding `json:"findings"`
	// Warnings describe conditions that will cause a failure later or that reduce safety. Warnings alone do not make the cluster unhealthy.
	Warnings []Finding `json:"warnings"`
	// NotPreferred counts the partitions whose preferred replica is in sync but is not the leader. It does not make the cluster unhealthy.
	NotPreferred int `json:"not_led_by_preferred"`

	fenced []int32 // the Missing brokers that are running
}

// Finding is one problem that the health check found.
type Finding struct {
	// Of is the kind of object affected: OfPartitions or another Of constant.
	Of      string `json:"of"`
	Problem string `json:"problem"`
	// Meaning describes the impact, and Remedy describes the fix.
	Meaning    string          `json:"meaning"`
	Remedy     string          `json:"remedy"`
	Advice     []advice.Advice `json:"-"` // the steps of Remedy that this package supports
	Partitions []string        `json:"partitions"`

	// Runbook is the section of the manual that describes the fix in full, such as "docs/operate/repair.md#stalled-disk". The path is relative to
	// the root of the release archive, and can change between releases.
	Runbook string `json:"runbook"`

	// Brokers are the brokers involved, such as the replicas that offline partitions wait for.
	Brokers []int32 `json:"brokers,omitempty"`

	// Kind is the stable name of the condition, such as "log-lost" or "under-replicated".
	Kind string `json:"kind,omitempty"`
	// ReportedBy lists the nodes that report the condition. It is empty if the health check has observed the condition itself.
	ReportedBy []int32 `json:"reported_by,omitempty"`
	// OmittedPartitions counts the affected partitions that did not fit in a node's report.
	OmittedPartitions int `json:"omitted_partitions,omitempty"`

	certificate certificate // the affected certificate, if any
	degraded    bool        // a node is down, behind or cut off, or its state is unknown
	variant     problem.Case
}

// add lists findings that the check has observed itself. The catalog decides whether each one is a warning.
func (h *Report) add(findings ...Finding) {
	for _, f := range findings {
		h.addAs(f, problem.Problem{Kind: problem.Kind(f.Kind), Case: f.variant})
	}
}

// addAs lists a finding with the severity of p. It sets the runbook of p's kind, unless the circumstances have called for another one.
func (h *Report) addAs(f Finding, p problem.Problem) {
	f.Runbook = cmp.Or(f.Runbook, p.Kind.Runbook())
	if p.Fails() {
		h.Findings = append(h.Findings, f)
		h.Healthy = false
	} else {
		h.Warnings = append(h.Warnings, f)
	}
}

// Values of Finding.Of.
const (
	OfControllers = "controllers"
	OfBroker      = "broker"
	OfPartitions  = "partitions"
	OfMirrors     = "mirrors"
)

// offlineProblem is the condition of partitions without a leader.
const offlineProblem = "offline"

// problems are the conditions of partitions that have a leader, worst first. Each partition is listed under the first
// that applies.
var problems = []Finding{
	{
		Of: OfPartitions, Problem: "under min ISR", Meaning: "produce requests with acks=all are rejected",
		Kind: string(problem.UnderMinISR),
	},
	{
		Of: OfPartitions, Problem: "at min ISR", Meaning: "if one more replica fails, produce requests with acks=all fail",
		Kind: string(problem.AtMinISR),
	},
	{
		Of: OfPartitions, Problem: "under-replicated", Meaning: "a replica is lagging or offline, so the ISR is smaller than the replication factor",
		Kind: string(problem.UnderReplicated),
	},
}

// Check checks the controllers, every broker and its disks, and every partition. A broker's partition metadata is only as recent as its last update
// from a controller, and the broker keeps serving it after other nodes have failed. Check therefore also probes every broker directly.
func Check(ctx context.Context, cl connection.Cluster) (*Report, error) {
	c := conn.Of(cl)
	var quorum quorumView
	var wg sync.WaitGroup
	wg.Go(func() { quorum = inspectQuorum(ctx, c) })
	brokers, err := cluster.Brokers(ctx, c)
	wg.Wait()
	if err != nil {
		return nil, err
	}
	if quorum.through == "" {
		return inspect(ctx, c, brokers, &quorum)
	}
	if c.Access.Brokers[0] != c.Bootstrap { // Connect has already left the isolated broker.
		return inspect(ctx, c, brokers, &quorum, isolatedFinding(c.Bootstrap, brokers, quorum.leader))
	}
	// The first broker is isolated and its metadata is out of date, so the check continues through another one.
	access := c.Access
	access.Brokers, access.VerifyBootstrap = []string{quorum.through}, false
	other, err := conn.Connect(ctx, access)
	if err != nil {
		return nil, err
	}
	defer other.Close()
	if brokers, err = cluster.Brokers(ctx, other); err != nil {
		return nil, err
	}
	return inspect(ctx, other, brokers, &quorum, isolatedFinding(c.Bootstrap, brokers, quorum.leader))
}

// inspect is Check once the brokers and the quorum are known. The list of findings starts with the given ones.
func inspect(ctx context.Context, c *conn.Cluster, brokers []cluster.BrokerInfo, quorum *quorumView, findings ...Finding) (*Report, error) {
	h := &Report{Brokers: []int32{}, Missing: []int32{}, Findings: []Finding{}, Warnings: []Finding{}}
	h.add(findings...)
	if quorum.finding != nil {
		h.add(*quorum.finding)
	}
	// The nodes are queried while the topics are, because both take long on a large cluster.
	ctx, cancel := context.WithCancel(ctx)
	var nodes nodeChecks
	var checking sync.WaitGroup
	defer checking.Wait()
	defer cancel()
	checking.Go(func() { nodes = checkNodes(ctx, c, brokers, quorum) })
	m, err := c.AllTopics(ctx)
	if err != nil {
		return nil, err
	}
	topics := conn.TopicDetails(m.Topics)
	needed, throttled, err := reassign.ReplicationConfigs(ctx, c, topics.Names())
	refused, _ := errors.AsType[*rawconfigs.RefusedError](err)
	if err != nil && refused == nil {
		return nil, err
	}
	adding := map[topicpart.Key]int{}
	if quorum.active { // reassignments can neither progress nor be listed without a controller
		moving, err := reassign.Moves(ctx, c)
		if err != nil {
			return nil, err
		}
		for _, one := range moving {
			adding[topicpart.Key{Topic: one.Topic, Partition: one.Partition}] = len(one.Adding)
		}
	}
	h.checkBrokerStates(brokers, topics)
	checking.Wait()
	h.Findings, h.Warnings = append(h.Findings, nodes.Findings...), append(h.Warnings, nodes.Warnings...)
	h.addReports(nodes.reports)
	h.checkOffline(topics, &outage{
		reported: h.takeElectionReports(), eligible: eligibleReplicas(ctx, c, topics), failedDisks: nodes.failedDisks, noController: !quorum.active,
		stoppedVoters: quorum.lagging,
	})
	h.checkPartitions(topics, needed, adding, nodes.failedDisks)
	if refused != nil {
		h.add(unknownTopicConfigs(refused, reassign.HasRates(ctx, c, h.Brokers)))
	}
	if quorum.active {
		if err := h.checkLatentProblems(ctx, c, topics, throttled); err != nil {
			return nil, err
		}
	}
	if quorum.active && len(h.Missing) == 0 {
		if err := h.checkDurability(ctx, c, topics, needed); err != nil {
			return nil, err
		}
	}
	h.checkCoordinators(ctx, c, topics, brokers)
	if !quorum.active {
		h.postponeChanges()
	}
	h.sortFindings(quorum)
	h.Healthy = len(h.Findings) == 0
	return h, nil
}

// checkCoordinators runs the checks of groups and transactions. It reports that their result is unknown only if no other finding explains that.
func (h *Report) checkCoordinators(ctx context.Context, c *conn.Cluster, topics kadm.TopicDetails, brokers []cluster.BrokerInfo) {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	var checking sync.WaitGroup
	var transactionsErr error
	checking.Go(func() { transactionsErr = h.checkTransactions(ctx, c, topics) })
	loops, timedOut, groupsErr := checkGroups(ctx, c, brokers)
	checking.Wait()
	h.add(loops...)
	switch {
	case len(h.Findings) > 0:
	case timedOut || ctx.Err() != nil:
		h.add(Finding{
			Kind: string(problem.CheckUnknown), Of: OfGroups, Problem: "the check of groups and transactions timed out", Partitions: []string{},
			Meaning: "a broker is overloaded, or has failed during this check", Remedy: "repeat the check, with a longer timeout if the cluster is large",
		})
	default:
		h.addUnknownWarnings(OfGroups, "the groups could not be checked", "a group is rebalancing repeatedly", groupsErr)
		h.addUnknownWarnings(OfTransactions, "the transactions could not be checked", "a transaction blocks read_committed consumers", transactionsErr)
	}
}

// sortFindings moves the findings that clients already notice to the front: offline partitions, and then partitions that reject writes. Only the loss
// of the quorum precedes them, because their remedies need an active controller. All other findings keep their order.
func (h *Report) sortFindings(quorum *quorumView) {
	rank := func(f Finding) int {
		switch {
		case !quorum.active && quorum.finding != nil && f.Problem == quorum.finding.Problem:
			return 0
		case f.Of == OfPartitions && f.Problem == offlineProblem:
			return 1
		case f.Of == OfPartitions && f.Problem == problems[0].Problem:
			return 2
		}
		return 3
	}
	slices.SortStableFunc(h.Findings, func(a, b Finding) int { return rank(a) - rank(b) })
}

// nodeChecks is the result of the checks that do not depend on the topics.
type nodeChecks struct {
	Report              // only Findings and Warnings are set
	failedDisks []int32 // the brokers with a failed log directory
	reports     []nodeReport
}

func checkNodes(ctx context.Context, c *conn.Cluster, brokers []cluster.BrokerInfo, quorum *quorumView) (n nodeChecks) {
	controllers := quorum.dedicatedControllers(brokers)
	var reporting sync.WaitGroup
	reporting.Go(func() { n.reports = collectProblems(ctx, c, brokers, controllers, quorum) })
	configs := n.readConfigs(ctx, c, brokers)
	n.failedDisks = n.checkDisks(ctx, c, brokers, configs)
	n.add(checkControllerDisks(ctx, c, controllers)...)
	n.checkOpenPorts(brokers, configs)
	n.checkCertificates(ctx, c, slices.Concat(brokers, controllers))
	reporting.Wait()
	return n
}

// readConfigs returns the configs that the checks need from each broker that is up.
func (h *Report) readConfigs(ctx context.Context, c *conn.Cluster, brokers []cluster.BrokerInfo) []map[string]string {
	configs, failed := make([]map[string]string, len(brokers)), make([]error, len(brokers))
	conn.EachBroker(brokers, func(i int, b *cluster.BrokerInfo) {
		if b.State == cluster.BrokerUp {
			configs[i], failed[i] = rawconfigs.DescribeBroker(ctx, c, b.ID, b.Address(), disklimit.MinFreeKey, disklimit.ReserveKey, "authorizer.class.name",
				"allow.everyone.if.no.acl.found", "super.users", "listeners", "listener.security.protocol.map")
		}
	})
	h.add(unknownOnBrokers(brokers, failed, "configs", "a disk is below its configured limits, or a listener bypasses the authorizer")...)
	return configs
}

// partitionsWhere returns the partitions for which keep returns true, sorted by topic and ID. It calls keep once for each partition. Sorting only the
// result is much faster than sorting all partitions, because few of them have a problem.
func partitionsWhere(topics kadm.TopicDetails, keep func(kadm.PartitionDetail) bool) (found []kadm.PartitionDetail) {
	topics.EachPartition(func(p kadm.PartitionDetail) {
		if keep(p) {
			found = append(found, p)
		}
	})
	slices.SortFunc(found, func(a, b kadm.PartitionDetail) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return found
}

// postponeChanges removes the advice that only an active controller can carry out.
func (h *Report) postponeChanges() {
	for i := range h.Findings {
		f := &h.Findings[i]
		before := len(f.Advice)
		f.Advice = slices.DeleteFunc(f.Advice, func(a advice.Advice) bool {
			return slices.Contains([]advice.Step{advice.MovePartitions, advice.EmptyBroker, advice.LeadElsewhere, advice.Unregister}, a.Step)
		})
		if len(f.Advice) < before {
			f.Remedy += ". Changes to brokers and replicas need an active controller, so restore the quorum first"
		}
	}
}

// checkPartitions adds the findings for partitions that have a leader. adding counts the replicas that reassignments are adding, and offline lists
// the brokers with a failed log directory.
func (h *Report) checkPartitions(topics kadm.TopicDetails, needed map[string]int, adding map[topicpart.Key]int, offline []int32) {
	found, lacking := make([][]string, len(problems)), make([][]int32, len(problems))
	worst := func(p kadm.PartitionDetail) int {
		return worstProblem(p, needed[p.Topic], adding[topicpart.Key{Topic: p.Topic, Partition: p.Partition}])
	}
	for _, p := range partitionsWhere(topics, func(p kadm.PartitionDetail) bool {
		h.Partitions++
		if p.Leader >= 0 && len(p.Replicas) > 0 && p.Leader != p.Replicas[0] && slices.Contains(p.ISR, p.Replicas[0]) {
			h.NotPreferred++
		}
		return worst(p) >= 0
	}) {
		i := worst(p)
		found[i], lacking[i] = append(found[i], topicpart.Name(p.Topic, p.Partition)), append(lacking[i], topicpart.Without(p.Replicas, p.ISR)...)
	}
	for i, partitions := range found {
		if len(partitions) > 0 {
			f := problems[i]
			f.Partitions, f.Remedy = partitions, h.replicaRemedy(lacking[i], offline)
			f.Advice = []advice.Advice{{Step: advice.ShowReplicas, Topic: partitions[0][:strings.LastIndexByte(partitions[0], '-')]}}
			h.add(f)
		}
	}
}

// replicaRemedy returns the remedy that brings the replicas on the given brokers back into the ISR.
func (h *Report) replicaRemedy(brokers, offline []int32) string {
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
		steps = append(steps, "start broker "+strings.Join(missing, ", "))
	}
	if len(fenced) > 0 {
		steps = append(steps, "wait for the fenced brokers to rejoin, or check their logs (broker "+strings.Join(fenced, ", ")+")")
	}
	if len(failed) > 0 {
		steps = append(steps, "repair or replace the failed disk (broker "+strings.Join(failed, ", ")+") and restart the broker")
	}
	if len(behind) > 0 {
		steps = append(steps, "wait for the replicas to catch up, or check for a slow disk or network (broker "+strings.Join(behind, ", ")+")")
	}
	return strings.Join(steps, "; ")
}

// worstProblem returns the index in problems of a partition's worst condition, or -1 if the partition is healthy or offline. A partition with
// replication factor 1 and min.insync.replicas=1 is as configured and does not count as at min ISR. Replicas that a reassignment is adding do not
// count as missing.
func worstProblem(p kadm.PartitionDetail, needed, adding int) int {
	replicationFactor := len(p.Replicas) - adding
	needed = min(max(needed, 1), len(p.Replicas)) // as the leader computes it (Partition.effectiveMinIsr)
	switch isr := len(p.ISR); {
	case p.Leader < 0:
	case isr < needed:
		return 0
	case isr == needed && isr < replicationFactor:
		return 1
	case isr < replicationFactor:
		return 2
	}
	return -1
}
