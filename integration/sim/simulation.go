package sim

import (
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/fault"
	"kvorum/integration/sim/internal/history"
	"kvorum/integration/sim/internal/sched"
	"kvorum/integration/sim/internal/workload/groups"
	"kvorum/integration/sim/internal/workload/keyed"
	"kvorum/integration/sim/internal/workload/records"
	"kvorum/integration/sim/internal/workload/shares"
	"kvorum/integration/sim/internal/workload/transactions"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// simulation is one run: a cluster and its workloads. A workload that the plan omits never acts.
type simulation struct {
	*cluster.World
	records      *records.Workload
	keyed        *keyed.Workload
	groups       *groups.Workload
	transactions *transactions.Workload
	shares       *shares.Workload
}

func newSimulation(scheduler *sched.Scheduler, plan fault.Plan) *simulation {
	s := &simulation{}
	s.World = cluster.New(scheduler, plan, s)
	s.records = records.New(s.World)
	s.keyed = keyed.New(s.World)
	s.groups = groups.New(s.World)
	s.transactions = transactions.New(s.World, s.groups)
	s.shares = shares.New(s.World, s.transactions)
	return s
}

// BatchCommitted implements cluster.Workloads.
func (s *simulation) BatchCommitted(name kafka.TopicPartition, v batch.View, e history.Batch) {
	s.transactions.Record(name, v, e)
}

// RecordsLost implements cluster.Workloads.
func (s *simulation) RecordsLost() { s.records.RestartClients() }

// State implements cluster.Workloads.
func (s *simulation) State() (text string) {
	if s.Plan.Transactions {
		text += s.transactions.State()
	}
	if s.Plan.Shares {
		text += s.shares.State()
	}
	return text
}

// targetAcks is the number of acknowledgements that a run tries to reach before it heals.
const targetAcks = 1000

// run executes the plan and then heals the cluster.
func (s *simulation) run(faults *fault.Queue) {
	s.begin()
	for s.Step < s.Plan.Limit && (s.Step < s.Plan.Steps || s.Count("acknowledged") < targetAcks) {
		s.Step++
		s.inject(faults)
		s.randomStep()
	}
	s.heal()
}

// begin starts all nodes and creates the topics.
func (s *simulation) begin() {
	s.StartNodes()
	s.runUntil("initial startup", s.AllUnfenced)
	s.runUntil("CreateTopics responses", s.CreateTopics())
	s.runUntil("topic creation", s.AllInSync)
	if s.Plan.Balancer.Enabled() {
		s.runUntil("auto mode", s.EnableBalancer)
	}
	if s.Plan.Deletion.Fork {
		s.ForkAfterDeletion(s.runUntil)
	}
	s.Step = 0
}

// inject starts and ends the faults that are due.
func (s *simulation) inject(faults *fault.Queue) {
	s.RunDue()
	s.AdvanceScenarios()
	s.groups.AdvanceStaleCoordinator()
	for f := range faults.Due(s.Step) {
		if s.SuspendsFaults() {
			continue
		}
		if s.BalancerMoving() {
			s.Event(duringMove(f.Kind))
		}
		if f.Kind == fault.StaleCoordinator {
			s.groups.BeginStaleCoordinator()
		} else if end := s.Inject(f); end != nil {
			s.After(f.Lasts, end)
		}
	}
}

// randomStep performs one step. Usually it delivers a message, lets one node act, or advances the clock.
func (s *simulation) randomStep() {
	if s.Plan.Transactions {
		s.transactions.Act()
	}
	if s.Plan.Shares {
		s.shares.Act()
	}
	if s.Plan.Quorums && s.Step%16 == 0 {
		s.StepOperator()
	}
	if s.Plan.Balancer.Enabled() && s.Step%64 == 0 {
		s.StepBalancing()
	}
	if s.Step%256 == 0 {
		s.AcceptLosses()
	}
	if s.Plan.Groups && s.groups.Act() {
		return
	}
	switch p := s.Rand.IntN(1000); {
	case p < 440:
		s.Net.Deliver()
	case p < 610:
		s.StepController()
	case p < 840:
		s.StepBroker()
	case p < 955 && s.Plan.Deletion.Enabled:
		s.keyed.Produce()
	case p < 955:
		s.records.Produce()
	default:
		s.AdvanceClock(1 + s.Rand.Int64N(20))
	}
	if !s.Plan.Deletion.Enabled {
		s.records.Consume()
	}
}

// heal ends all faults and checks that the cluster converges. All brokers must be unfenced, every replica in sync, every batch acknowledged, and all
// replicas identical.
func (s *simulation) heal() {
	s.EndFaults()
	if s.Plan.Quorums {
		s.runUntil("the last quorum change", s.QuorumStable)
	}
	if s.Plan.Balancer.Enabled() {
		s.runUntil("the balancer to converge", s.BalancerSettled)
		s.CheckBalanced()
	}
	s.runUntil("completion of reassignments", s.AllPlaced)
	missing := ""
	s.runUntilWith("recovery", func() bool {
		missing = s.unmetCondition()
		return missing == ""
	}, func() string { return "first unmet condition: " + missing + "; " + s.Describe() })
	if s.Plan.Groups {
		s.groups.Check()
	}
	if s.Plan.Shares {
		s.shares.Check()
	}
	for _, name := range s.Partitions() {
		for _, b := range s.Assigned(name) {
			s.CheckReplica(b.Replica(name))
			if s.Plan.Transactions {
				s.transactions.CheckReadCommitted(b.Replica(name))
			}
		}
	}
	if s.Plan.Deletion.Enabled {
		s.awaitRequestedDeletions()
		s.runUntil("the deletion of all expired records", s.ExpireEverything)
	} else {
		s.runUntil("consumers to reach the log end", s.records.AllConsumed)
	}
}

// spreadSteps is the number of steps within which the replicas of a recovered cluster must learn of a DeleteRecords request.
const spreadSteps = 10_000

// awaitRequestedDeletions checks that every DeleteRecords request that a leader has accepted takes effect on all replicas.
func (s *simulation) awaitRequestedDeletions() {
	for until := s.Step + spreadSteps; s.UnspreadRequest() != ""; s.Step++ {
		if s.Step == until {
			s.Failf("RequestedDeletionsStay", "%s; %s", s.UnspreadRequest(), s.Describe())
		}
		s.randomStep()
	}
}

// unmetCondition returns the first condition of a full recovery that does not hold, or "" if all hold.
func (s *simulation) unmetCondition() string {
	switch {
	case !s.AllPlaced(): // a request that removes a replica may arrive late
		return "the replication factor"
	case !s.AllUnfenced():
		return "unfenced brokers"
	case !s.AllInSync():
		return "replicas in sync"
	case !s.records.AllAcknowledged() || !s.keyed.AllAcknowledged():
		return "acknowledgements"
	case s.Plan.Transactions && !s.transactions.AllEnded():
		return "completed transactions"
	case !s.AllReplicated():
		return "fully replicated logs"
	case s.Plan.Groups && !s.groups.AllCommitted():
		return "a group coordinator with all commits"
	case s.Plan.Groups && !s.groups.AllJoined():
		return "classic group members in one generation"
	case s.Plan.Groups && !s.groups.AllSubscribed():
		return "fully assigned consumer and streams groups"
	case s.Plan.Shares && !s.shares.AllProcessed():
		return "a share group that has processed all records"
	case s.Plan.Deletion.Enabled:
		return s.UnsettledDeletion()
	}
	return ""
}

// maxSettleSteps is the number of fault-free steps within which the cluster must reach a condition.
const maxSettleSteps = 60_000

// runUntil runs without faults until a condition holds.
func (s *simulation) runUntil(what string, done func() bool) { s.runUntilWith(what, done, s.Describe) }

func (s *simulation) runUntilWith(what string, done func() bool, describe func() string) {
	steps := maxSettleSteps
	if s.Plan.Shares {
		steps *= 2 // A share group whose offsets were just reset has to consume every record again.
	}
	if s.Plan.Balancer.Enabled() {
		steps *= 4 // The balancer may have to replace most replicas, one at a time.
	}
	for range steps {
		if s.Step%16 == 0 && done() {
			return
		}
		s.Step++
		s.randomStep()
	}
	s.Failf("Liveness", "timed out waiting for %s after %d steps without faults; %s", what, steps, describe())
}
