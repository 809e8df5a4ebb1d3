//go:build linux

package brokers

import (
	"os"
	"path/filepath"
	"slices"
	"testing/synctest"
	"time"

	"kvorum/broker/storage/sidecar"
	"kvorum/integration/kit/history"
	"kvorum/internal/vfs/powerloss"
)

// rounds lists the faults. A seed runs each round once, in its own order. A round starts in a converged cluster, and all but the last two leave an intact copy
// of every acknowledged record.
var rounds = []func(*world){
	(*world).crashRepeatedly, (*world).crashRepeatedly, (*world).loseAllPower,
	(*world).deleteSegment, (*world).deleteManifest, (*world).deleteDirectory, (*world).corruptStoppedReplica,
	(*world).corruptEveryReplica, (*world).corruptUnreadFollower,
	(*world).reassignWhileDown, (*world).deleteTopicWhileDown, (*world).loseTail, (*world).loseMiddle,
}

func pick[T any](w *world, from ...T) T { return from[w.random.IntN(len(from))] }

func (w *world) pause(longest time.Duration) {
	time.Sleep(time.Duration(w.random.Int64N(int64(longest))))
}

// crashUnderLoad ends brokers in the middle of their file operations, while requests are in flight.
func (w *world) crashUnderLoad(how crash, machines ...*machine) {
	close(*w.burst.Load())
	for _, m := range machines {
		m.process.fs.KillAfter(w.random.IntN(120))
	}
	w.crash(how, machines...)
	w.burst.Store(new(make(chan struct{})))
}

// stop ends a running broker in a random way, which can take the other brokers down too.
func (w *world) stop(m *machine) {
	switch w.random.IntN(5) {
	case 0, 1:
		m.shutDown()
	case 2:
		w.crashUnderLoad(kill, m)
	case 3:
		w.crashUnderLoad(powerLoss, m)
	case 4:
		w.crashUnderLoad(powerLoss, w.running()...)
	}
}

func (w *world) running() []*machine {
	return slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return m.process == nil })
}

// startAll starts the brokers that are down, in random order.
func (w *world) startAll() {
	for _, i := range w.random.Perm(len(w.machines)) {
		if m := w.machines[i]; m.process == nil {
			w.pause(2 * time.Second)
			m.start()
		}
	}
}

// crashRepeatedly stops and starts brokers without waiting for the cluster, and interrupts their recoveries.
func (w *world) crashRepeatedly() {
	for range 8 {
		switch m := pick(w, w.machines...); {
		case m.process != nil:
			w.stop(m)
		case w.random.IntN(3) == 0:
			m.startWith(func(fs *powerloss.FS) { fs.KillAfter(w.random.IntN(150)) })
			w.crash(pick(w, kill, powerLoss), m)
		default:
			m.start()
		}
		w.pause(3 * time.Second)
	}
}

func (w *world) loseAllPower() { w.crashUnderLoad(powerLoss, w.machines...) }

// stoppedReplica stops a broker, and returns the directory of one of its replicas.
func (w *world) stoppedReplica() string {
	m, t := pick(w, w.machines...), w.topics[pick(w, plain, compacted, expiring)]
	w.stop(m)
	return m.logDir(t)
}

func (w *world) remove(path string) {
	w.trace("remove %s", path)
	w.must(os.RemoveAll(path))
}

// removeSegment removes the first segment, the last one or any other.
func (w *world) removeSegment(dir string) {
	segments := glob(filepath.Join(dir, "*.log"))
	w.remove(pick(w, segments[0], segments[len(segments)-1], pick(w, segments...)))
}

// anyReplica is like stoppedReplica, but sometimes leaves the broker running.
func (w *world) anyReplica() string {
	if w.random.IntN(3) > 0 {
		return w.stoppedReplica()
	}
	synctest.Wait()
	return pick(w, w.machines...).logDir(w.topics[pick(w, plain, compacted, expiring)])
}

func (w *world) deleteSegment()   { w.removeSegment(w.anyReplica()) }
func (w *world) deleteDirectory() { w.remove(w.anyReplica()) }

func (w *world) deleteManifest() {
	dir := w.stoppedReplica()
	w.remove(filepath.Join(dir, sidecar.Manifest.Name))
	if w.random.IntN(2) == 0 {
		w.removeSegment(dir)
	}
}

// corrupt flips a bit of a batch. It spares the base offset and the leader epoch, which no CRC covers.
func (w *world) corrupt(b storedBatch) {
	const length, magic = 8, 16
	at := pick(w, length+w.random.IntN(4), magic+w.random.IntN(45), magic+w.random.IntN(b.Size()-magic), b.Size()-1)
	w.trace("corrupt byte %d of the batch at offset %d in %s", at, b.BaseOffset(), b.file)
	w.must(b.flip(at, w.random.IntN(8)))
}

func (w *world) corruptStoppedReplica() {
	batches, _ := readLog(w.stoppedReplica()) // A power loss can have torn the end.
	if len(batches) > 0 {
		w.corrupt(pick(w, batches[len(batches)-1], pick(w, batches...)))
	}
}

// oldBatches returns the batches of a running replica that a read verifies. Reads trust the last 10 seconds, which are normally in the page cache.
func (w *world) oldBatches(m *machine, t *topic) []storedBatch {
	synctest.Wait()
	batches, err := readLog(m.logDir(t))
	w.must(err)
	return slices.DeleteFunc(batches, func(b storedBatch) bool {
		return history.Offset(b.EndOffset()) > t.history.EndAt(time.Now().Add(-unverifiedAge))
	})
}

// unverifiedAge is how long the cluster runs without faults before a running replica is corrupted.
const unverifiedAge = 12 * time.Second

// corruptEveryReplica corrupts another batch on each replica, so that no log is intact as a whole.
func (w *world) corruptEveryReplica() {
	t := w.topics[plain]
	time.Sleep(unverifiedAge)
	order := w.random.Perm(len(w.oldBatches(w.machines[0], t)))
	for i, m := range w.machines {
		w.corrupt(w.oldBatches(m, t)[order[i]])
	}
}

// corruptUnreadFollower corrupts a batch that no client and no other replica reads.
func (w *world) corruptUnreadFollower() {
	t := w.topics[unread]
	time.Sleep(unverifiedAge)
	followers := slices.DeleteFunc(w.replicas(t), func(m *machine) bool { return m.id == w.leader(t) })
	m := pick(w, followers...)
	w.corrupt(pick(w, w.oldBatches(m, t)...))
	scrubbed, repairs := m.counter("kvorum_scrub_read_bytes_total"), m.counter("kvorum_log_repairs_total")
	w.await("the repair of an unread batch", func() error {
		_, err := readLog(m.logDir(t))
		return err
	})
	w.coverIf(m.counter("kvorum_scrub_read_bytes_total") > scrubbed, scrubFoundCorruption)
	w.await("the count of the repair", func() error {
		return require(m.counter("kvorum_log_repairs_total") > repairs, "the metric is unchanged")
	})
	w.coverIf(true, rangeRepaired)
}

// stopAlone ends one broker in a random way, and waits until the controller has noticed.
func (w *world) stopAlone(m *machine) {
	if w.random.IntN(2) == 0 {
		m.shutDown()
	} else {
		w.crashUnderLoad(pick(w, kill, powerLoss), m)
	}
	w.await("the fencing of a stopped broker", func() error { return require(w.image().Broker(m.id).Fenced, "broker %d is not fenced", m.id) })
}

func (w *world) reassignWhileDown() {
	t := w.topics[moving]
	m := pick(w, w.replicas(t)...)
	w.stopAlone(m)
	var others []int32
	for _, other := range w.running() {
		others = append(others, int32(other.id))
	}
	w.reassign(t, others)
	w.await("the end of the reassignment", func() error { return require(!w.image().Partition(t.id, 0).Reassigning(), "it is in progress") })
	m.start()
	w.awaitStray(m, t)
}

func (w *world) deleteTopicWhileDown() {
	t, m := w.topics[doomed], pick(w, w.machines...)
	w.stopAlone(m)
	w.recreate(t)
	w.pause(5 * time.Second)
	m.start()
	w.awaitStray(m, t)
}

// awaitStray waits until a broker that has just started has stopped using its obsolete log. converged then requires the removal of that log.
func (w *world) awaitStray(m *machine, t *topic) {
	known := m.leftovers(t)
	w.await("a stray log", func() error {
		return require(slices.ContainsFunc(m.leftovers(t), func(dir string) bool { return !slices.Contains(known, dir) }), "%s is in use", m.logDir(t))
	})
	w.coverIf(len(glob(m.logDir(t)+"*-stray")) > 0, strayFound)
}
