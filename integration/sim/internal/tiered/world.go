package tiered

import (
	"math/rand/v2"

	"kvorum/integration/sim/internal/fault"
	"kvorum/integration/sim/internal/sched"
	"kvorum/internal/kafka"
)

const (
	brokerCount = 3
	// stepMs is the simulated time of one step, in which each broker has a chance to perform each of its activities.
	stepMs = 10
)

// world is one run.
type world struct {
	*sched.Scheduler
	plan       fault.Tiering
	brokers    [brokerCount]*broker
	controller controller
	metadata   metadataLog
	bucket     bucket
	oracle     oracle
	// running is the task that was resumed last.
	running    *task
	segmentIDs *rand.ChaCha8
}

// Run runs a plan with Tiering. A violated invariant ends it with a panic, as in the rest of the simulator.
func Run(s *sched.Scheduler, plan fault.Plan, faults *fault.Queue) {
	w := &world{Scheduler: s, plan: plan.Tiering}
	defer func() {
		for _, b := range w.brokers {
			if b != nil {
				b.stopTasks()
			}
		}
	}()
	w.begin()
	for w.Step < plan.Steps {
		for f := range faults.Due(w.Step) {
			w.inject(f)
		}
		w.step()
	}
	w.heal()
}

func (w *world) begin() {
	w.metadata, w.bucket, w.oracle = metadataLog{w: w}, newBucket(w), oracle{w: w}
	w.segmentIDs = rand.NewChaCha8([32]byte{byte(w.Seed)})
	w.controller = controller{w: w, image: image{epoch: kafka.NoEpoch}}
	w.controller.configure(w.randomConfig())
	w.controller.elect(0, [brokerCount]bool{true, true, true})
	for id := range w.brokers {
		w.brokers[id] = &broker{w: w, id: kafka.BrokerID(id), disk: newDisk()}
		w.brokers[id].start()
	}
}

func (w *world) step() {
	w.Step++
	w.Now += stepMs
	w.RunDue()
	w.controller.step()
	w.metadata.step()
	first := w.Rand.IntN(brokerCount)
	for i := range brokerCount {
		w.brokers[(first+i)%brokerCount].step()
	}
	w.oracle.checkReplicas()
}

// must ends the run on an error from a log or a disk, because no simulated fault causes one.
func (w *world) must(err error) {
	if err != nil {
		w.Failf("NoStorageError", "%v", err)
	}
}
