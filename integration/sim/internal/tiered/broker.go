package tiered

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/tasks"
	replica "kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/integration/sim/internal/powerloss"
	"kvorum/internal/kafka"
)

const logDir = "/tiered-0"

var partition, topicID = kafka.TopicPartition{Topic: "tiered"}, kafka.TopicID{1}

// disk holds a broker's log and its entries in the checkpoint files.
type disk struct {
	fs                      *vfs.MemFS
	logStart, recoveryPoint kafka.Offset
}

func newDisk() disk {
	fs := vfs.NewCrashableMem()
	if err := fs.MkdirAll(logDir, 0o755); err != nil {
		panic(err)
	}
	powerloss.Sync(fs, "/")
	return disk{fs: fs}
}

func (d *disk) losePower(w *world) { d.fs = powerloss.Apply(w.Scheduler, d.fs) }

// broker hosts one replica of the partition.
type broker struct {
	w    *world
	id   kafka.BrokerID
	disk disk
	// registered is false if the broker has lost data, so that it cannot start without a controller.
	registered bool
	// image survives a restart. confirmedMs is when this process last knew it to be the controller's latest image, or 0.
	image       image
	confirmedMs int64
	// confirmedStep is the step of that confirmation. skewMs is the error of the broker's wall clock.
	confirmedStep int
	skewMs        int64
	// ledTiered is the latest epoch in which this process has led while the topic was tiered.
	ledTiered kafka.LeaderEpoch
	defective map[core.SegmentID]bool

	down, noController, noPeers, noCatalog outage

	log      *storage.Log      // nil while the broker is down
	follower *replica.Follower // nil while the broker leads
	// copiesAll is true if an optional bootstrap has failed in this leader epoch.
	copiesAll bool
	catalog   catalogReader
	tasks     [taskKinds]*task
	remote    *tasks.Partition
}

func (b *broker) up() bool    { return b.log != nil }
func (b *broker) leads() bool { return b.up() && b.image.leader == b.id }

// clock returns the broker's wall-clock time.
func (b *broker) clock() int64 { return b.w.Now + b.skewMs }

// confirm waits until the broker has applied an image that the controller had after the call. The controller's clock then vouches for the true time.
func (b *broker) confirm(t *task) bool {
	since := b.w.Step
	confirmed := t.await(t.ctx, func() bool { return b.confirmedStep > since })
	t.pause()
	return confirmed
}

// start opens the log with the stored image, which may be outdated.
func (b *broker) start() {
	w, d := b.w, &b.disk
	if !b.registered {
		if !w.controller.reaches(b) {
			return
		}
		b.image, b.registered = w.controller.image, true
	}
	log, err := storage.Open(storage.Options{
		Partition: partition, TopicID: topicID, Dir: logDir, Files: storage.NewFiles(d.fs, 1000), Config: b.image.config,
		LogStart: d.logStart, RecoveryPoint: d.recoveryPoint, ProducerExpirationMs: 1 << 40, NowMs: w.Now,
		DetectLoss: true, Owner: logOwner{broker: b},
	})
	w.must(err)
	b.log, b.ledTiered, b.defective = log, kafka.NoEpoch, map[core.SegmentID]bool{}
	b.remote = b.newTasks()
	log.ConfirmTopic()
	w.Tracef("broker %d starts with %s", b.id, b.describe())
	w.oracle.checkLocal(b)
	b.assumeRole()
}

// crash ends the process between two steps. Its records that are on their way to __remote_log_metadata may still be committed.
func (b *broker) crash(event string, downSteps int) {
	b.w.Tracef("broker %d stops", b.id)
	if b.tasks[copyTask] != nil {
		b.w.Event("crash during a copy")
	}
	if b.tasks[expireTask] != nil {
		b.w.Event("crash during an expiration")
	}
	b.stopTasks()
	if b.up() { // The model has no delay for this checkpoint, which matters only to a log without a manifest.
		b.disk.logStart = b.log.LogStart()
	}
	b.revertCatalog()
	b.log, b.follower, b.confirmedMs = nil, nil, 0
	b.w.interrupt(&b.down, event, downSteps)
}

func (b *broker) step() {
	w := b.w
	if !b.up() {
		if !b.down.active() {
			b.start()
		}
		return
	}
	if (w.Healing || w.Chance(3)) && w.controller.reaches(b) {
		b.applyImage(w.controller.image)
	}
	if b.leads() {
		b.lead()
	} else if !w.Chance(3) {
		b.fetch()
	}
	if w.Chance(2) {
		b.readCatalog()
	}
	if w.Chance(3) {
		b.poll()
	}
	for range 2 {
		b.stepTasks()
	}
	if w.Chance(8) {
		b.applyLocalRetention()
	}
	if w.Chance(16) {
		b.audit()
	}
	if w.Chance(40) {
		w.must(b.log.Flush())
		b.disk.recoveryPoint = b.log.RecoveryPoint()
	}
	if w.Chance(16) {
		b.restorePrefix()
	}
}

func (b *broker) applyImage(next image) {
	old := b.image
	b.image, b.confirmedMs, b.confirmedStep = next, b.w.Now, b.w.Step
	if next.config != old.config {
		b.log.SetConfig(next.config)
	}
	if next.epoch != old.epoch {
		b.assumeRole()
	}
}

func (b *broker) assumeRole() {
	epoch := b.image.epoch
	b.stopTask(bootstrapTask)
	if b.follower, b.copiesAll = nil, false; !b.leads() {
		b.follower = replica.NewFollower(epoch)
		return
	}
	b.w.Tracef("broker %d leads in epoch %d with %s", b.id, epoch, b.describe())
	b.w.oracle.elected(b)
	b.log.AssignEpochStart(epoch, b.log.LogEnd())
	b.leadership().start = b.log.LogEnd()
}

// applyLocalRetention selects local segments, as package logdirs does periodically and when the disk is nearly full.
func (b *broker) applyLocalRetention() {
	if evictable := b.log.Tiering().Evictable(); len(evictable) > 0 && b.w.Chance(4) {
		b.log.Tiering().Evict(evictable[0].End)
	}
	b.deleteLocal(func() ([]string, error) { return b.log.DeleteOldSegments(b.clock()) })
	if b.tasks[retentionTask] == nil {
		b.startTask(retentionTask, b.applyRetention)
	}
}

// deleteLocal runs an operation that can delete local segments, and checks its result.
func (b *broker) deleteLocal(operation func() (paths []string, err error)) {
	w, before := b.w, b.log.FirstSegmentBase()
	history, start, local := w.oracle.historyOf(b), b.log.Deletions().ProvenStart(), b.log.LocalStart()
	paths, err := operation()
	w.must(err)
	for _, path := range paths {
		_ = b.disk.fs.Remove(path) // A segment does not have every kind of file.
	}
	if b.log.Deletions().ProvenStart() > start {
		w.oracle.expired(b, history, start, b.log.Deletions().ProvenStart())
	}
	if b.log.FirstSegmentBase() > before {
		w.Tracef("broker %d deletes its segments below offset %d", b.id, b.log.FirstSegmentBase())
		w.Event("local segments deleted")
		w.oracle.checkReleased(b, history[local:b.log.LocalStart()])
	}
}

// logOwner gives a log access to its broker's metadata and checkpoint.
type logOwner struct {
	storage.Standalone
	broker *broker
}

func (o logOwner) ConfirmsUntiered() bool {
	return o.broker.confirmedMs != 0 && !o.broker.image.config.Tiered
}

func (o logOwner) LowerRecoveryPoint(to kafka.Offset) error {
	o.broker.disk.recoveryPoint = to
	return nil
}
