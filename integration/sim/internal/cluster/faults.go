package cluster

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/sim/internal/fault"
	"kvorum/integration/sim/internal/network"
)

// AdvanceScenarios takes the next step of the faults that consist of several steps.
func (w *World) AdvanceScenarios() {
	w.advanceFullStop()
	w.endPowerLossTrigger()
}

// Inject starts a fault and returns the function that ends it, or nil if there is nothing to undo. It ignores fault.StaleCoordinator, which the
// group workload injects.
func (w *World) Inject(f fault.Fault) (end func()) {
	b := w.Brokers[f.A%len(w.Brokers)]
	switch f.Kind {
	case fault.KillBroker, fault.PauseBroker, fault.StopBroker, fault.RestartIsolated, fault.SecondProcess, fault.JumpClock:
		return w.injectBrokerFault(b, f)
	case fault.LosePower, fault.LoseProposed, fault.LoseUnfetched, fault.FailDisk, fault.LoseDisk, fault.BackUpDisk, fault.HideLog:
		return w.injectStorageFault(b, f)
	case fault.KillController, fault.PauseController, fault.ElectController, fault.KillDuringQuorumChange:
		return w.injectControllerFault(w.controllers[f.A%len(w.controllers)], f)
	case fault.KillControllers, fault.LoseQuorum, fault.KillEverything, fault.LoseAllPower, fault.FullStop:
		return w.injectOutage(f)
	case fault.CutOneWay, fault.Isolate, fault.SlowDown, fault.FakeDeath:
		return w.injectNetworkFault(b, f)
	case fault.ChangeMinISR, fault.ElectPreferred, fault.MoveReplica:
		return w.injectAdminRequest(b, f)
	case fault.CutBrokerLink, fault.CutOffFromBrokers, fault.StallDisk, fault.FillDisk, fault.SlowFollower, fault.AccuseFalsely:
		return w.injectPartial(b, f)
	case fault.ChangeRetention, fault.ChangePolicy, fault.DeleteRecords, fault.OutdateConfig, fault.RunOutOfSpace, fault.SkewClock, fault.DamageStart,
		fault.StayAway, fault.ShortenDefaults, fault.HoldRetention:
		return w.injectDeletionFault(b, f)
	case fault.StaleCoordinator:
		return nil
	default:
		return w.balancing.inject(b, f)
	}
}

// injectBrokerFault starts a fault in a broker's process that leaves its data intact.
func (w *World) injectBrokerFault(b *Broker, f fault.Fault) (end func()) {
	switch f.Kind {
	case fault.KillBroker:
		return w.down(b, b.kill)
	case fault.PauseBroker:
		return w.pause(&b.paused, b.Up, "broker", b.Node())
	case fault.StopBroker:
		if b.Up {
			b.stopping = true
			return func() { w.Restart(b) }
		}
	case fault.RestartIsolated:
		w.restartIsolated(b, f.Lasts)
	case fault.SecondProcess:
		w.secondProcess(b, duplicateKind(f.B)%duplicateKinds)
	case fault.JumpClock:
		w.jump(b, int64(f.B%20_000-10_000))
	}
	return nil
}

// injectStorageFault starts a fault that affects the data of one broker.
func (w *World) injectStorageFault(b *Broker, f fault.Fault) (end func()) {
	switch f.Kind {
	case fault.LosePower:
		return w.lose(b, func() {
			b.losePower()
			w.Net.HoldBack(b.Node(), 2*f.Lasts)
		})
	case fault.LoseProposed:
		w.armPowerLoss(b, f.Lasts)
	case fault.LoseUnfetched:
		return w.lose(b, b.loseUnfetched)
	case fault.FailDisk:
		return w.lose(b, b.failDisk)
	case fault.LoseDisk:
		return w.lose(b, func() {
			b.losePower()
			b.replaceDisk()
		})
	case fault.BackUpDisk:
		b.backUp()
	case fault.HideLog:
		return w.hideLog(b, f.B)
	}
	return nil
}

// injectControllerFault starts a fault that affects one controller.
func (w *World) injectControllerFault(c *controllerNode, f fault.Fault) (end func()) {
	switch f.Kind {
	case fault.KillController:
		return w.downController(c)
	case fault.PauseController:
		return w.pause(&c.paused, c.up, "controller", c.node())
	case fault.ElectController:
		w.elect()
	case fault.KillDuringQuorumChange:
		w.quorum.armKill(f)
	}
	return nil
}

// injectOutage stops all controllers or all nodes.
func (w *World) injectOutage(f fault.Fault) (end func()) {
	switch f.Kind {
	case fault.KillControllers:
		w.Event("all controllers killed")
		return w.downControllers()
	case fault.LoseQuorum:
		w.loseQuorum(f)
	case fault.KillEverything:
		w.Event("everything killed")
		return together(w.downControllers(), w.downBrokers((*Broker).kill))
	case fault.LoseAllPower:
		if w.Plan.Flush {
			w.Event("all lost power")
			return together(w.downControllers(), w.downBrokers((*Broker).losePower))
		}
	case fault.FullStop:
		w.beginFullStop(f)
	}
	return nil
}

// injectNetworkFault starts a fault in the connections of a node that keeps running.
func (w *World) injectNetworkFault(b *Broker, f fault.Fault) (end func()) {
	switch f.Kind {
	case fault.CutOneWay:
		w.Event("partitioned")
		return w.Net.Cut(w.someNode(f.A), w.someNode(f.B))
	case fault.Isolate:
		w.Event("partitioned")
		return w.isolate(w.someNode(f.A))
	case fault.SlowDown:
		return w.Net.SlowDown(w.someNode(f.A), f.Lasts)
	case fault.FakeDeath:
		return w.fakeDeath(b)
	}
	return nil
}

// injectAdminRequest sends an operator's request that disturbs replication.
func (w *World) injectAdminRequest(b *Broker, f fault.Fault) (end func()) {
	switch f.Kind {
	case fault.ChangeMinISR:
		w.changeMinISR(1 + f.B%2)
		if f.B%3 == 0 { // while an ISR is about to shrink
			return w.isolate(b.Node())
		}
	case fault.ElectPreferred:
		w.electPreferred()
	case fault.MoveReplica:
		return w.move(b, f.B)
	}
	return nil
}

func together(ends ...func()) func() {
	return func() {
		for _, end := range ends {
			if end != nil {
				end()
			}
		}
	}
}

// down stops a running broker and returns a function that restarts it.
func (w *World) down(b *Broker, how func()) (end func()) {
	if !b.Up {
		return nil
	}
	how()
	return func() {
		if !b.Up {
			b.start()
		}
	}
}

// lose is like down for faults that destroy unflushed records. It injects the fault only if the durability guarantee currently covers it. Plans with
// full stops have no such limit.
func (w *World) lose(b *Broker, how func()) (end func()) {
	if w.Plan.FullStops {
		defer w.markLostOnAllDisks(w.Brokers)
		return w.down(b, how)
	}
	if !w.power.allows(b, w.Step) {
		return nil
	}
	return w.down(b, func() {
		how()
		w.power.lost(b)
	})
}

func (w *World) downBrokers(how func(*Broker)) (end func()) {
	var ends []func()
	for _, b := range w.Brokers {
		ends = append(ends, w.down(b, func() { how(b) }))
	}
	return together(ends...)
}

func (w *World) downControllers() (end func()) {
	var ends []func()
	for _, c := range w.controllers {
		ends = append(ends, w.downController(c))
	}
	return together(ends...)
}

func (w *World) downController(c *controllerNode) (end func()) {
	if !c.up {
		return nil
	}
	c.kill()
	return func() {
		if !c.up && !c.lost && w.recoverer == nil {
			c.start()
		}
	}
}

// Restart kills a broker whose controlled shutdown has not completed, as a real process exits after its timeout, and restarts it.
func (w *World) Restart(b *Broker) {
	if b.Up {
		b.kill()
	}
	b.start()
}

func (w *World) pause(paused *bool, up bool, what string, n network.Node) (end func()) {
	if !up || *paused {
		return nil
	}
	w.Tracef("%s %d is paused", what, n)
	w.Event(what + " paused")
	*paused = true
	return func() {
		*paused = false
		w.Tracef("%s %d resumes", what, n)
	}
}

func (w *World) someNode(n int) network.Node {
	if n %= len(w.Brokers) + len(w.controllers); n >= len(w.Brokers) {
		return network.Node(firstController + n - len(w.Brokers))
	}
	return network.Node(n)
}

// isolate partitions a node from all other nodes in both directions.
func (w *World) isolate(n network.Node) (end func()) {
	w.Tracef("node %d is isolated", n)
	var ends []func()
	for i := range len(w.Brokers) + len(w.controllers) {
		if other := w.someNode(i); other != n {
			ends = append(ends, w.Net.Cut(n, other), w.Net.Cut(other, n))
		}
	}
	return together(ends...)
}

// jump moves a broker's wall clock.
func (w *World) jump(b *Broker, by int64) {
	b.skew += by
	w.Event("clock jumped")
	w.Tracef("the clock of broker %d jumps by %d ms", b.ID, by)
}

// changeMinISR changes min.insync.replicas. It does nothing until the cluster has recovered from a power loss, because the change would lower the
// bound that allowed that loss.
func (w *World) changeMinISR(to int) {
	if c := w.activeController(); c != nil && w.power.lostCache == nil {
		w.power.requestedAt = w.Step
		w.Tracef("min.insync.replicas of %s becomes %d", changingTopic, to)
		w.Event("min ISR changed")
		w.callController(network.Client, c, alterMinISR(changingTopic, to), func(kmsg.Response) {})
	}
}

func (w *World) electPreferred() {
	if c := w.activeController(); c != nil {
		w.Event("preferred election requested")
		req := kmsg.NewPtrElectLeadersRequest()
		req.Version, req.TimeoutMillis = 2, 1000
		w.callController(network.Client, c, req, func(kmsg.Response) {})
	}
}

// restartIsolated kills a broker and later restarts it while only clients can reach it. By then, other brokers have taken over its partitions and
// made progress.
func (w *World) restartIsolated(b *Broker, steps int) {
	start := w.down(b, b.kill)
	if start == nil {
		return
	}
	w.After(3000+steps, func() {
		if !w.Healing {
			w.Event("broker restarted isolated")
			w.After(3000+steps, w.isolate(b.Node()))
		}
		start()
	})
}

// BlockControllers drops the messages from all controllers to a broker.
func (w *World) BlockControllers(b *Broker) (end func()) {
	var ends []func()
	for _, c := range w.controllers {
		ends = append(ends, w.Net.Cut(c.node(), b.Node()))
	}
	return together(ends...)
}
