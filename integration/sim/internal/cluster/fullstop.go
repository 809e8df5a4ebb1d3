package cluster

import (
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/sim/internal/fault"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
)

// A full stop is a correlated fault. All nodes stop, one disk is damaged, and the nodes return in any order. Other faults continue during this time,
// except while a machine is absent, because an operator who gives up a machine first makes sure that the remaining brokers are running.

// stopMode is how the nodes stop.
type stopMode int

const (
	stopOneByOne stopMode = iota // controlled shutdowns, so that the ISR shrinks to one replica
	stopTogether                 // clean shutdowns without a controller's permission
	stopKilled
	stopPowerLoss
	stopModes
)

// damage is what happens to the victim's disk while everything is down.
type damage int

const (
	undamaged damage = iota
	emptyDisk
	staleDisk
	unflushedTailLost
	directoryRemoved
	neverReturns // the machine is replaced after the operator has given it up
	returnsLate  // the machine returns with its records after the operator has given it up
	damages
)

// fullStop is a full stop in progress.
type fullStop struct {
	rnd    *rand.Rand
	mode   stopMode
	damage damage
	victim *Broker
	// running holds the brokers that have yet to shut down, in order. The first one must finish by deadline.
	running  []*Broker
	deadline int
	down     bool
	givenUp  bool
}

const (
	// shutdownSteps is how long a controlled shutdown may take.
	shutdownSteps = 3000
	// acksBetweenStops lets most full stops wait for new records. The others interrupt the previous recovery.
	acksBetweenStops = 40
)

func (w *World) beginFullStop(f fault.Fault) {
	rnd := rand.New(rand.NewPCG(uint64(f.A), uint64(f.B)))
	if w.stop != nil || w.Count("acknowledged") < w.acksAtStop+acksBetweenStops && rnd.IntN(4) > 0 {
		return
	}
	s := &fullStop{rnd: rnd, mode: stopMode(rnd.IntN(int(stopModes))), damage: damage(rnd.IntN(int(damages))), victim: w.Brokers[rnd.IntN(len(w.Brokers))]}
	if !s.victim.InService() {
		s.damage = undamaged
	}
	if s.mode == stopOneByOne {
		for _, i := range rnd.Perm(len(w.Brokers)) {
			s.running = append(s.running, w.Brokers[i])
		}
	}
	s.deadline = w.Step + shutdownSteps
	w.stop, w.acksAtStop = s, w.Count("acknowledged")
	w.Tracef("a full stop begins: mode %d, damage %d to broker %d", s.mode, s.damage, s.victim.ID)
}

// advanceFullStop takes the next step of the full stop in progress.
func (w *World) advanceFullStop() {
	switch s := w.stop; {
	case s == nil:
	case len(s.running) > 0:
		if b := s.running[0]; b.Up && w.Step < s.deadline {
			b.stopping = true
		} else {
			s.running, s.deadline = s.running[1:], w.Step+shutdownSteps
		}
	case !s.down:
		w.stopEverything(s)
	case w.Step%256 != 0:
	case s.victim.absent:
		w.giveUp(s)
	case w.AllInSync():
		w.stop = nil
	}
}

// SuspendsFaults reports whether faults that are due now are skipped.
func (w *World) SuspendsFaults() bool { return w.stop != nil && w.stop.down }

func (w *World) stopEverything(s *fullStop) {
	w.Event("full stop")
	w.After(s.rnd.IntN(4000), w.downControllers())
	for _, b := range w.Brokers {
		switch {
		case s.mode == stopPowerLoss, b == s.victim && s.damage == unflushedTailLost:
			b.losePower()
		case !b.Up:
		case s.mode == stopKilled:
			b.kill()
		default:
			b.stopped()
		}
		w.After(s.rnd.IntN(12_000), func() {
			if !b.Up {
				b.start()
			}
		})
	}
	switch s.damage {
	case emptyDisk:
		s.victim.replaceDisk()
	case staleDisk:
		s.victim.restoreBackup()
	case directoryRemoved:
		s.victim.removeDirectory(DataPartitions()[s.rnd.IntN(len(DataPartitions()))])
	case neverReturns, returnsLate:
		s.victim.absent = true
	}
	w.markLostOnAllDisks(w.Brokers)
	if s.down = s.victim.absent; !s.down {
		w.stop = nil
	}
}

// giveUp simulates an operator who runs `kvorum partitions elect --unclean` until every partition has a leader.
func (w *World) giveUp(s *fullStop) {
	c := w.activeController()
	others := slices.DeleteFunc(w.inService(), func(b *Broker) bool { return b.absent })
	if c == nil || w.HasScheduled() || !w.serving(c, others) {
		return
	}
	if victim := c.state.Image.Broker(s.victim.ID); victim != nil && !victim.Fenced {
		return
	}
	if slices.ContainsFunc(DataPartitions(), func(name kafka.TopicPartition) bool { return PartitionIn(c.state.Image, name).Leader == kafka.NoLeader }) {
		if !s.givenUp {
			s.givenUp = true
			w.Event("replica given up")
			w.markLostOnAllDisks(others)
			for _, name := range DataPartitions() {
				if state := PartitionIn(c.state.Image, name); state.Leader == kafka.NoLeader {
					w.oracle.givenUpIn[name] = state.LeaderEpoch
				}
			}
		}
		req := kmsg.NewPtrElectLeadersRequest()
		req.Version, req.ElectionType, req.TimeoutMillis = 2, 1, 1000
		w.callController(network.Client, c, req, func(kmsg.Response) {})
		return
	}
	if s.victim.absent = false; s.damage == neverReturns {
		s.victim.replaceDisk()
	}
	s.victim.start()
}

// serving reports whether brokers are unfenced and know the latest leader epoch of every partition.
func (w *World) serving(c *controllerNode, brokers []*Broker) bool {
	for _, b := range brokers {
		if me := c.state.Image.Broker(b.ID); !b.Up || me == nil || me.Epoch != b.epoch || !me.Active() || !c.sessionValid(b.ID, b.epoch) {
			return false
		}
		for _, name := range DataPartitions() {
			state := PartitionIn(c.state.Image, name)
			if !slices.Contains(state.Replicas, b.ID) {
				continue
			}
			if p := b.Replica(name); p == nil || p.Epoch != state.LeaderEpoch || !c.state.Image.Broker(b.ID).HasDirectory(state.Directory(b.ID)) {
				return false
			}
		}
	}
	return true
}

// endFullStop lets an absent machine return, and restarts brokers that are shutting down, when all faults end.
func (w *World) endFullStop() {
	if s := w.stop; s != nil {
		w.stop, s.victim.absent = nil, false
		for _, b := range w.Brokers {
			if b.stopping {
				w.Restart(b)
			}
		}
	}
}
