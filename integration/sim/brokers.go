package sim

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/incarnation"
	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/replay"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// broker is a simulated broker. It is the shell around the cores of its partitions and includes its disk.
type broker struct {
	w      *World
	id     kafka.BrokerID
	up     bool
	paused bool
	starts int
	skew   int64
	// startedAt is the time at which the process last started.
	startedAt int64
	// poweredOff is true if both the process and its machine are down. fakeDeaths is the number of active faults that make the broker look dead.
	poweredOff     bool
	fakeDeaths     int
	lastDisconnect int // the last process instance whose connections were closed, by the broker or by a fault

	// absent is true if the machine cannot be started.
	absent bool

	// A kill does not lose the page cache, so a killed broker continues as the same incarnation. With a new incarnation, the controllers would have to
	// treat every kill as a loss of records.
	disk
	backup *disk // nil if there is none
	// failed is true if the partition disk has failed since the last start. The failure is recorded in the metadata log directory.
	failed bool
	// boots counts power losses.
	boots  int
	hidden string // the partition directory that a fault has moved away

	// In-memory state.
	files      *storage.Files
	replay     *replay.Replayer
	partitions []*partition // in the order in which the image assigned them
	epoch      kafka.BrokerEpoch
	unfenced   bool
	stopping   bool
	confirmed  bool         // whether it has caught up with the metadata log since it registered
	published  kafka.Offset // end offset of the metadata applied to the partitions

	// groupCoordinator is nil unless the broker is the group coordinator. election is a leadership change that the coordinator has not processed yet.
	groupCoordinator *groupCoordinator
	election         func()
	electionAt       int64
	// txnCoordinator is nil unless the broker is the transaction coordinator. txnElection is a leadership change that the coordinator has not processed
	// yet.
	txnCoordinator *txnCoordinator
	txnElection    func()
	txnElectionAt  int64
	// unconfirmed is true while the broker uses an image from before its restart that no controller has confirmed.
	unconfirmed  bool
	logsDeferred bool // whether creating or deleting a log was deferred until the image is confirmed

	metadataWait, heartbeatWait waiting
	heartbeatDue                int64

	monitor faultMonitor

	machineFaults
	recovered
	sharing
}

// waiting tracks an outstanding request and its deadline.
type waiting struct {
	call  uint64
	until int64
}

const requestTimeoutMs = 1000

// begin starts a call and returns its ID. done ends the call and reports whether the caller was still waiting for the response.
func (q *waiting) begin(now int64) uint64 {
	q.call++
	q.until = now + requestTimeoutMs
	return q.call
}

func (q *waiting) busy(now int64) bool { return q.until > now }

func (q *waiting) done(call uint64) bool {
	if call != q.call || q.until == 0 {
		return false
	}
	q.until = 0
	return true
}

func (w *World) newBroker(id kafka.BrokerID) *broker {
	return &broker{w: w, id: id, disk: newDisk(0)}
}

func (b *broker) node() node { return node(b.id) }

// wallClock returns the time used for record timestamps. Timeouts use a monotonic clock instead.
func (b *broker) wallClock() int64 { return b.w.now + b.skew }

// start starts the process and rebuilds its in-memory state from disk. A broker that restarts after a kill keeps its incarnation and serves from its
// local image, whether or not controllers are available.
func (b *broker) start() {
	if b.absent {
		return
	}
	b.up, b.poweredOff, b.paused, b.unfenced, b.stopping = true, false, false, false, false
	b.starts++
	b.startedAt = b.w.now
	b.files = storage.NewFiles(b.fs, 1000)
	b.partitions, b.epoch, b.published, b.confirmed = nil, kafka.NoBrokerEpoch, 0, false
	b.groupCoordinator, b.election, b.unconfirmed, b.logsDeferred = nil, nil, false, false
	b.txnCoordinator, b.txnElection, b.sharing = nil, nil, sharing{}
	b.metadataWait, b.heartbeatWait, b.heartbeatDue = waiting{}, waiting{}, 0
	b.replay, b.monitor = replay.New(nil), newFaultMonitor(b.id)
	b.reload()
	b.metadata, b.unsynced = b.metadata[:len(b.metadata)-b.unsynced], 0
	for _, data := range b.metadata {
		if _, err := b.replay.Feed(data); err != nil {
			b.w.fail("MetadataLogMatching", "broker %d failed to replay its own metadata log: %v", b.id, err)
		}
	}
	b.w.tracef("broker %d starts (start %d) with metadata up to offset %d", b.id, b.starts, b.replay.NextOffset())
	begun := b.loadIncarnation()
	b.epoch = begun.Epoch
	if ok, _ := begun.Serves(b.ownRegistration()); ok {
		b.confirmed, b.unconfirmed = true, true
		b.w.event("served from the last image")
		b.publish()
	}
}

// directory returns the ID of the broker's only log directory.
func (b *broker) directory() kafka.DirectoryID {
	return kafka.DirectoryID{0: 2, 14: b.generation, 15: byte(b.id)}
}

// metadataDirectory returns the ID of the broker's metadata log directory.
func (b *broker) metadataDirectory() kafka.DirectoryID {
	return kafka.DirectoryID{0: 3, 15: byte(b.id)}
}

// loadIncarnation determines the incarnation with which the broker starts and records it in both directories.
func (b *broker) loadIncarnation() incarnation.Start {
	found := incarnation.Directory{
		Path: fmt.Sprintf("broker %d", b.id), ID: b.directory(), Record: b.identity,
		Place: incarnation.Place{Boot: fmt.Sprint(b.boots), Inode: b.inode}, Clean: b.clean,
	}
	log := incarnation.Directory{Path: found.Path + "'s metadata", ID: b.metadataDirectory(), Place: found.Place, Synced: true}
	if b.identity != nil {
		found.CleanEpoch = b.identity.Epoch
		metaIdentity := *b.identity
		if b.failed {
			metaIdentity.Directories = []kafka.DirectoryID{log.ID}
		}
		log.Record = &metaIdentity
	}
	fresh := kafka.UUID{0: 5, 13: byte(b.starts >> 8), 14: byte(b.starts), 15: byte(b.id)}
	begun := b.verifyLogs(incarnation.Begin(true, []incarnation.Directory{found, log}, fresh), fresh)
	b.identity = &incarnation.Record{
		ID: begun.ID, Epoch: begun.Epoch, Previous: begun.Previous,
		Directories: []kafka.DirectoryID{found.ID, log.ID}, Place: found.Place,
	}
	b.clean, b.failed = false, false
	return begun
}

// ownRegistration returns the broker's registration in its local copy of the metadata log.
func (b *broker) ownRegistration() *incarnation.Registration {
	me := b.replay.Image().Broker(b.id)
	if me == nil {
		return nil
	}
	return &incarnation.Registration{ID: me.IncarnationID, Epoch: me.Epoch, Fenced: me.Fenced, InControlledShutdown: me.InControlledShutdown, Same: true}
}

// act performs one random action of the broker.
func (b *broker) act() {
	if !b.up || b.paused {
		return
	}
	if b.fastFailover() {
		b.monitorFaults()
	}
	switch p := b.w.rnd.IntN(100); {
	case p < 15:
		b.fetchMetadata()
	case p < 25:
		b.report()
	case p < 27:
		b.flush()
	case len(b.partitions) == 0:
	case p < 80:
		b.partitions[b.w.rnd.IntN(len(b.partitions))].fetch()
	case p < 90:
		b.partitions[b.w.rnd.IntN(len(b.partitions))].tick()
	default:
		b.partitions[b.w.rnd.IntN(len(b.partitions))].proposeAgain()
	}
}

// flush fsyncs one partition and checkpoints all high watermarks.
func (b *broker) flush() {
	if len(b.partitions) == 0 {
		return
	}
	p := b.partitions[b.w.rnd.IntN(len(b.partitions))]
	if err := p.log.Flush(); err != nil {
		panic(err)
	}
	c := b.checkpoints[p.name]
	c.recovery = p.log.RecoveryPoint()
	b.checkpoints[p.name] = c
	b.unsynced = 0 // the metadata store also writes its buffered data periodically
	b.w.event("partition flushed")
	for _, p := range b.partitions {
		c := b.checkpoints[p.name]
		c.highWatermark = p.log.HighWatermark()
		b.checkpoints[p.name] = c
	}
}

// pickController usually returns the active controller and occasionally a random one.
func (b *broker) pickController() *controllerNode {
	if c := b.w.activeController(); c != nil && !b.w.chance(10) {
		return c
	}
	return b.w.controllers[b.w.rnd.IntN(len(b.w.controllers))]
}

// fetchMetadata fetches the metadata log from a controller, starting at the end of the local copy.
func (b *broker) fetchMetadata() {
	if b.metadataWait.busy(b.w.now) {
		return
	}
	b.contactOldQuorum()
	if b.w.activeController() == nil && b.confirmed && b.w.chance(4) {
		if !b.promise.Held() {
			b.peerMetadata()
		}
		return
	}
	call, from, c := b.metadataWait.begin(b.w.now), b.replay.NextOffset(), b.pickController()
	registered := b.epoch != kafka.NoBrokerEpoch
	if from != b.metadataEnd().Offset {
		panic("sim: replay offset differs from the end of the metadata log on disk")
	}
	instance, sentAt := b.starts, b.w.now
	b.w.send(b.node(), c.node(), func() {
		if !c.active() {
			return
		}
		data, snapshot, epoch := c.raft.Batches(from), c.snapshotFor(b, from), c.state.Epoch
		renewLease := c.serveSteadyFetch(b, sentAt, from, data)
		b.w.send(c.node(), b.node(), func() {
			switch {
			case b.starts != instance || !b.metadataWait.done(call) || !b.acceptsEpoch(epoch):
			case b.stalledDisk > 0:
				renewLease()
			case snapshot != nil:
				b.takeSnapshot(snapshot)
			default:
				renewLease()
				b.takeMetadata(data, registered)
			}
		})
	})
}

// metadataEnd returns the end offset of the local metadata log and the epoch of its last batch.
func (b *broker) metadataEnd() kafka.EpochOffset {
	end := b.begins()
	if n := len(b.metadata); n > 0 {
		for v := range batch.All(b.metadata[n-1]) {
			end = kafka.EpochOffset{Offset: v.EndOffset(), Epoch: v.Epoch()}
		}
	}
	return end
}

// takeMetadata stores committed batches. It applies them to the partitions only once the broker has its own registration and everything that was
// committed when it registered, because until then it does not know the current state of its replicas. A recovered quorum may not have the
// registration.
func (b *broker) takeMetadata(data []byte, registered bool) {
	if first, _, err := batch.Next(data); err == nil && b.promise.Rejects(first.Epoch()) {
		return // the fetch was sent before the recovery promise
	}
	n := 0
	for v := range batch.All(data) {
		n += v.Size()
		if b.w.chance(8) {
			break
		}
	}
	if n > 0 {
		b.metadata = append(b.metadata, data[:n:n])
		if !incarnation.SyncMetadata() {
			b.unsynced++
		}
		if _, err := b.replay.Feed(data[:n]); err != nil {
			b.w.fail("MetadataLogMatching", "broker %d failed to replay the metadata log: %v", b.id, err)
		}
	}
	if r := b.replay.Image().Broker(b.id); registered && n == len(data) && r != nil && r.Epoch == b.epoch {
		b.confirmed, b.unconfirmed = true, false
	}
	b.w.oracle.committedImage(b.w, b.replay.Image()) // the broker may be ahead of what the controllers have folded
	if b.confirmed {
		b.publish()
	}
}

// publish applies the current image to the partitions and coordinators.
func (b *broker) publish() {
	again := b.logsDeferred && !b.unconfirmed
	if b.published == b.replay.NextOffset() && !again {
		return
	}
	b.logsDeferred = b.logsDeferred && !again
	b.published = b.replay.NextOffset()
	b.applyGroupElection()
	b.applyTxnElection()
	b.applyShareElection()
	im := b.replay.Image()
	for t := range im.Topics() {
		for id, p := range t.Partitions() {
			b.assign(im, t, id, p)
		}
	}
	if b.fastFailover() {
		b.monitor.publish(im, b.published)
	}
	b.coordinate(im)
	b.coordinateTransactions(im)
	b.coordinateShares(im)
}

func (b *broker) assign(im *image.Image, t *image.Topic, id kafka.PartitionID, state *image.Partition) {
	mine := false
	for _, r := range state.Replicas {
		mine = mine || r == b.id
	}
	name := kafka.TopicPartition{Topic: t.Name, Partition: id}
	if !mine {
		b.removeReplica(name)
		return
	}
	p := b.partition(name)
	if p == nil {
		if !b.has(name) && !core.MayCreateLog(b.unconfirmed) {
			b.logsDeferred = true
			b.w.event("log creation deferred by an unconfirmed image")
			return
		}
		p = b.open(name, t.ID)
		b.partitions = append(b.partitions, p)
	}
	p.applyImage(im, state)
}

func (b *broker) partition(name kafka.TopicPartition) *partition {
	for _, p := range b.partitions {
		if p.name == name {
			return p
		}
	}
	return nil
}

// report sends a registration request, or a heartbeat if one is due.
func (b *broker) report() {
	if b.heartbeatWait.busy(b.w.now) || b.w.now < b.heartbeatDue {
		return
	}
	call := b.heartbeatWait.begin(b.w.now)
	b.heartbeatDue = b.w.now + heartbeatMs
	if b.epoch == kafka.NoBrokerEpoch {
		b.w.callController(b.node(), b.pickController(), b.registration(), func(r kmsg.Response) {
			if b.heartbeatWait.done(call) {
				b.registered(r)
			}
		})
		return
	}
	b.reportDirectory()
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.Version = 1
	req.BrokerID, req.BrokerEpoch, req.CurrentMetadataOffset = int32(b.id), int64(b.epoch), int64(b.published)-1
	req.WantFence, req.WantShutdown = b.published == 0, b.stopping
	b.identity.ShutdownRequested = b.identity.ShutdownRequested || b.stopping
	b.w.callController(b.node(), b.pickController(), req, func(r kmsg.Response) {
		if b.heartbeatWait.done(call) {
			b.onHeartbeatResponse(r)
		}
	})
}

func (b *broker) registration() kmsg.Request {
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.Version = 4
	req.BrokerID, req.ClusterID = int32(b.id), clusterID
	req.IncarnationID = b.identity.ID
	req.PreviousBrokerEpoch = int64(b.identity.Previous)
	l := kmsg.NewBrokerRegistrationRequestListener()
	l.Name, l.Host, l.Port = "PLAINTEXT", "localhost", uint16(9092+b.id)
	req.Listeners = append(req.Listeners, l)
	req.LogDirs = append(req.LogDirs, b.directory())
	for _, r := range image.BrokerFeatures() {
		if r.Name == image.FeatureFastFailover && !b.fastFailover() {
			continue
		}
		f := kmsg.NewBrokerRegistrationRequestFeature()
		f.Name, f.MinSupportedVersion, f.MaxSupportedVersion = r.Name, r.MinSupportedVersion, r.MaxSupportedVersion
		req.Features = append(req.Features, f)
	}
	return req
}

func (b *broker) registered(r kmsg.Response) {
	resp, ok := r.(*kmsg.BrokerRegistrationResponse)
	if !ok || resp.ErrorCode != 0 {
		return
	}
	b.epoch, b.heartbeatDue = kafka.BrokerEpoch(resp.BrokerEpoch), 0
	b.identity.Epoch = b.epoch
	b.w.tracef("broker %d registered with epoch %d", b.id, b.epoch)
}

func (b *broker) onHeartbeatResponse(r kmsg.Response) {
	resp, ok := r.(*kmsg.BrokerHeartbeatResponse)
	if !ok {
		return
	}
	switch errcode.Code(resp.ErrorCode) {
	case errcode.None:
	case errcode.StaleBrokerEpoch, errcode.BrokerIDNotRegistered:
		b.w.tracef("broker %d has a stale or unknown registration", b.id)
		b.w.event("registered again")
		b.epoch, b.heartbeatDue = kafka.NoBrokerEpoch, 0
		return
	default:
		return
	}
	if b.unfenced == resp.IsFenced {
		b.unfenced = !resp.IsFenced
		b.w.tracef("broker %d: fenced=%t", b.id, resp.IsFenced)
	}
	if resp.ShouldShutdown && b.stopping {
		b.stopped()
	}
}
