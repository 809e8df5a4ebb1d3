package cluster

import (
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/sim/internal/fault"
	"kvorum/integration/sim/internal/moves"
	"kvorum/internal/kafka"
	"kvorum/protocol/balancer"
)

const (
	balancerIntervalMs = 100  // kvorum.balancer.interval.ms
	brokerDownMs       = 1500 // kvorum.balancer.broker.down.ms; short, so that the balancer also replaces brokers that return
)

// balancing is the state of a run with the balancer, which itself runs in the controllers' cores.
type balancing struct {
	w     *World
	rnd   *rand.Rand
	audit *moves.Audit

	loads map[kafka.TopicPartition]*partitionLoad
	// otherFiles is the disk usage of each broker apart from its replicas. filled is the broker on which a fault has raised it, or nil.
	otherFiles [fault.MaxBrokers]int64
	filled     *Broker
	// delayedPlanning counts active faults.
	delayedPlanning int
	// duringMove holds the faults that wait for the balancer's next move.
	duringMove []fault.Fault

	// lost is the broker that is lost for good, and leaving is the broker that the operator decommissions. Either can be nil.
	lost, leaving *Broker
	lostNeededAt  int // the step since which a partition of the lost broker has had no leader, or 0

	// status is the balancer's last status after the faults have ended.
	status balancer.Status
}

func newBalancing(w *World) *balancing {
	g := &balancing{w: w, rnd: w.Stream(15), audit: moves.New(w.Scheduler, w.Plan.Balancer), loads: map[kafka.TopicPartition]*partitionLoad{}}
	for _, name := range allPartitions() {
		g.loads[name] = &partitionLoad{bytes: (100 + g.rnd.Int64N(300)) << 20, rate: (500 + g.rnd.Int64N(1500)) << 10}
	}
	for _, b := range w.Brokers[BrokerCount:] {
		b.outOfService = true
	}
	if w.Plan.Balancer.LastDiskFull {
		g.otherFiles[len(w.Brokers)-1] = diskBytes * 95 / 100
	}
	return g
}

// EnableBalancer is a function to poll, which requests auto mode and reports whether it is in effect. It requires Plan.Balancer.
func (w *World) EnableBalancer() bool {
	g := w.balancing
	if !g.audit.InAutoMode() && w.Step%256 == 0 {
		g.setMode(balancer.ModeAuto)
	}
	return g.audit.InAutoMode()
}

// BalancerMoving reports whether one of the balancer's reassignments is in progress.
func (w *World) BalancerMoving() bool { return w.balancing != nil && w.balancing.audit.Moving() > 0 }

// StepBalancing performs the actions that depend on the balancer's progress. It requires Plan.Balancer.
func (w *World) StepBalancing() {
	g := w.balancing
	if w.Step%512 == 0 {
		w.registerControllers()
	}
	g.repairLostBroker()
	g.retireDecommissioned()
	if len(g.duringMove) == 0 || w.Healing || w.SuspendsFaults() {
		return
	}
	if i := slices.IndexFunc(w.Partitions(), g.audit.ByBalancer); i >= 0 {
		f := g.duringMove[0]
		g.duringMove = g.duringMove[1:]
		if end := g.disturb(w.Partitions()[i], f); end != nil {
			w.After(f.Lasts, end)
		}
	}
}

// registerControllers sends the registrations that the controllers' shells would send. The balancer starts no moves until every voter has registered.
func (w *World) registerControllers() {
	active := w.activeController()
	for _, c := range w.controllers {
		if active == nil || c.state == nil || c.paused {
			continue
		}
		config := c.config()
		if req := config.Registration(c.state.Image); req != nil {
			w.callController(c.node(), active, req, func(kmsg.Response) {})
		}
	}
}

// inject starts a fault or an operator's action that requires the balancer, and returns the function that ends it, or nil.
func (g *balancing) inject(b *Broker, f fault.Fault) (end func()) {
	name := g.w.Partitions()[f.B%len(g.w.Partitions())]
	switch f.Kind {
	case fault.JoinBroker:
		b.join()
	case fault.LoseBroker:
		g.loseBroker(b)
	case fault.Decommission:
		return g.decommission(b, f)
	case fault.PauseBalancer:
		return g.alterUntil(balancer.Pause, balancer.Resume, b)
	case fault.MarkMaintenance:
		return g.alterUntil(balancer.StartMaintenance, balancer.EndMaintenance, b)
	case fault.LeaveAutoMode:
		g.setMode([]balancer.Mode{balancer.ModeOff, balancer.ModeAdvise}[f.B%2])
		return func() { g.setMode(balancer.ModeAuto) }
	case fault.GrowDiskUsage:
		g.growDiskUsage(b)
	case fault.HeatPartition:
		g.heat(name)
	case fault.DelayPlanning:
		g.delayedPlanning++
		return func() { g.delayedPlanning-- }
	case fault.ReassignByOperator:
		g.reassignRandomly(name)
	case fault.ThrottleByOperator:
		return g.throttle(b, name)
	default:
		g.duringMove = append(g.duringMove, f)
	}
	return nil
}

// disturb injects a fault that has waited for the balancer to move a partition, and returns the function that ends it, or nil.
func (g *balancing) disturb(name kafka.TopicPartition, f fault.Fault) (end func()) {
	w := g.w
	switch f.Kind {
	case fault.TakeOverMove:
		g.takeOver(name)
	case fault.FailOverDuringMove:
		if c := w.activeController(); c != nil {
			w.Event("controller killed during a move")
			return w.downController(c)
		}
	default:
		// The brokers stay down for longer than the down time, which forces the balancer to choose between waiting and canceling.
		w.Event("brokers killed during a move")
		for i, id := range PartitionIn(w.Latest(), name).Replicas {
			if b := w.Brokers[id]; f.B>>i&1 == 1 {
				w.After(3*f.Lasts, together(w.down(b, b.kill)))
			}
		}
	}
	return nil
}

// auditLog passes the batches that a controller has applied to the oracles. It must be called before any other node can read them.
func (c *controllerNode) auditLog() {
	if g := c.w.balancing; g != nil && !c.lost {
		g.audit.Read(c.raft.Batches(g.audit.NextOffset()))
	}
	if d := c.w.deletions; d != nil {
		d.ReadMetadata(c.raft.Batches(d.NextOffset()))
	}
}
