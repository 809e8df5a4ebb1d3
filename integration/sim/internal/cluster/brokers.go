package cluster

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/incarnation"
	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/wal"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/replay"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// Broker is a simulated broker. It is the shell around the cores of its partitions and includes its disk.
type Broker struct {
	w      *World
	ID     kafka.BrokerID
	Up     bool
	paused bool
	Starts int // the number of times that the process has started
	skew   int64
	// startedAt is the time at which the process last started.
	startedAt int64
	// poweredOff is true if both the process and its machine are down. fakeDeaths is the number of active faults that make the broker look dead.
	poweredOff     bool
	fakeDeaths     int
	lastDisconnect int // the last process instance whose connections were closed, by the broker or by a fault

	// absent is true if the machine cannot be started.
	absent bool
	// outOfService is true before the broker joins the cluster, and after it is lost for good or decommissioned (membership.go).
	outOfService bool

	// A kill does not lose the page cache, so a killed broker continues as the same incarnation. With a new incarnation, the controllers would have to
	// treat every kill as a loss of records.
	disk
	backup *disk // nil if there is none
	// failed is true if the partition disk has failed since the last start. The failure is recorded in the metadata log directory.
	failed bool
	// boots and remounts count the losses of the page cache.
	boots    int
	remounts uint64
	hidden   string // the partition directory that a fault has moved away

	// In-memory state.
	begun     incarnation.Start
	files     *storage.Files
	wal       *wal.WAL // nil unless the plan has one
	pace      walPace
	replay    *replay.Replayer
	Replicas  []*Replica // in the order in which the image assigned them
	epoch     kafka.BrokerEpoch
	unfenced  bool
	stopping  bool
	confirmed bool         // whether it has caught up with the metadata log since it registered
	published kafka.Offset // end offset of the metadata applied to the partitions

	// Unconfirmed is true while the broker uses an image from before its restart that no controller has confirmed.
	Unconfirmed  bool
	logsDeferred bool // whether creating or deleting a log was deferred until the image is confirmed

	metadataWait, heartbeatWait network.Call
	heartbeatDue                int64

	monitor faultMonitor
	deleter deleter
	// nearlyFull is the number of active faults that let retention proceed without a confirmation, and shorterDefaults the number of those that shorten the
	// broker's default retention.
	nearlyFull, shorterDefaults int
	// The oracle's knowledge of the logs: the offsets below which faults have removed records, and below which the broker has deleted records on request.
	lacksBelow, requested map[kafka.TopicPartition]kafka.Offset

	machineFaults
	recovered
	services []Service
}

// Service is the part of a workload that runs in a broker's process, such as a coordinator.
type Service interface {
	// Reset discards the in-memory state when the process starts.
	Reset()
	// ScheduleElection is called after the broker's replicas have applied an image. The service may react later.
	ScheduleElection(im *image.Image)
	// ApplyElection is called before the replicas apply the next image. The service must now react to the previous image, if it has not yet.
	ApplyElection()
}

func (w *World) newBroker(id kafka.BrokerID) *Broker {
	return &Broker{
		w: w, ID: id, disk: newDisk(0), replay: replay.New(nil),
		lacksBelow: map[kafka.TopicPartition]kafka.Offset{}, requested: map[kafka.TopicPartition]kafka.Offset{},
	}
}

// Node returns the broker's network address.
func (b *Broker) Node() network.Node { return network.Node(b.ID) }

// Host adds a service before the broker first starts. The broker calls its services in the order in which they were added.
func (b *Broker) Host(s Service) { b.services = append(b.services, s) }

// Running reports whether the process is up and not paused.
func (b *Broker) Running() bool { return b.Up && !b.paused }

// Image returns the broker's copy of the metadata.
func (b *Broker) Image() *image.Image { return b.replay.Image() }

// LeaderOf returns a partition's leader according to the broker, as a Metadata request does.
func (b *Broker) LeaderOf(name kafka.TopicPartition) (kafka.BrokerID, kafka.LeaderEpoch) {
	p := PartitionIn(b.Image(), name)
	if !b.Up || p == nil {
		return kafka.NoLeader, kafka.NoEpoch
	}
	return p.Leader, p.LeaderEpoch
}

// WallClock returns the time used for record timestamps. Timeouts use a monotonic clock instead.
func (b *Broker) WallClock() int64 { return b.w.Now + b.skew }

// start starts the process and rebuilds its in-memory state from disk. A broker that restarts after a kill keeps its incarnation and serves from its
// local image, whether or not controllers are available.
func (b *Broker) start() {
	if b.absent || b.outOfService {
		return
	}
	b.Up, b.poweredOff, b.paused, b.unfenced, b.stopping = true, false, false, false, false
	b.Starts++
	b.startedAt = b.w.Now
	b.files = storage.NewFiles(b.fs, 1000)
	if b.w.Plan.WAL {
		b.openWAL()
	}
	b.Replicas, b.epoch, b.published, b.confirmed = nil, kafka.NoBrokerEpoch, 0, false
	b.Unconfirmed, b.logsDeferred = false, false
	for _, s := range b.services {
		s.Reset()
	}
	b.metadataWait, b.heartbeatWait, b.heartbeatDue = network.Call{}, network.Call{}, 0
	b.replay, b.monitor, b.deleter = replay.New(nil), newFaultMonitor(b.ID), deleter{}
	b.reload()
	b.metadata, b.unsynced = b.metadata[:len(b.metadata)-b.unsynced], 0
	for _, data := range b.metadata {
		if _, err := b.replay.Feed(data); err != nil {
			b.w.Failf("MetadataLogMatching", "broker %d failed to replay its own metadata log: %v", b.ID, err)
		}
	}
	b.w.Tracef("broker %d starts (start %d) with metadata up to offset %d", b.ID, b.Starts, b.replay.NextOffset())
	begun := b.loadIncarnation()
	b.epoch = begun.Epoch
	if ok, _ := begun.Serves(b.ownRegistration()); ok {
		b.confirmed, b.Unconfirmed = true, true
		b.w.Event("served from the last image")
		b.publish()
	}
}

// directory returns the ID of the broker's only log directory.
func (b *Broker) directory() kafka.DirectoryID {
	return kafka.DirectoryID{0: 2, 14: b.generation, 15: byte(b.ID)}
}

// metadataDirectory returns the ID of the broker's metadata log directory.
func (b *Broker) metadataDirectory() kafka.DirectoryID {
	return kafka.DirectoryID{0: 3, 15: byte(b.ID)}
}

// loadIncarnation determines the incarnation with which the broker starts and records it in both directories.
func (b *Broker) loadIncarnation() incarnation.Start {
	found := incarnation.Directory{
		Path: fmt.Sprintf("broker %d", b.ID), ID: b.directory(), Record: b.identity,
		Place: incarnation.Place{Boot: fmt.Sprint(b.boots), Inode: b.inode, Mount: 1 + b.remounts}, Clean: b.clean,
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
	fresh := kafka.UUID{0: 5, 13: byte(b.Starts >> 8), 14: byte(b.Starts), 15: byte(b.ID)}
	begun := b.verifyLogs(incarnation.Begin(true, []incarnation.Directory{found, log}, fresh), fresh)
	b.begun, b.identity = begun, new(begun.Record())
	b.identity.Directories, b.identity.Place = []kafka.DirectoryID{found.ID, log.ID}, found.Place
	b.identity.Unflushed = b.identity.Unflushed.Union(b.unflushed())
	b.clean, b.failed = false, false
	return begun
}

// unflushed returns the topics whose records the broker acknowledges from the page cache.
func (b *Broker) unflushed() incarnation.Unflushed {
	return incarnation.Unflushed{All: !b.w.Plan.Flush}
}

// interim reports whether an image still has the registration of a previous process whose page cache may be lost.
func (b *Broker) interim(im *image.Image) bool {
	own := im.Broker(b.ID)
	return b.begun.Interim() && own != nil && own.Epoch == b.begun.Previous
}

// ownRegistration returns the broker's registration in its local copy of the metadata log.
func (b *Broker) ownRegistration() *incarnation.Registration {
	me := b.Image().Broker(b.ID)
	if me == nil {
		return nil
	}
	return &incarnation.Registration{ID: me.IncarnationID, Epoch: me.Epoch, Fenced: me.Fenced, InControlledShutdown: me.InControlledShutdown, Same: true}
}

// act performs one random action of the broker.
func (b *Broker) act() {
	if !b.Running() {
		return
	}
	if b.fastFailover() {
		b.monitorFaults()
	}
	if b.wal != nil {
		b.stepWAL()
	}
	if b.w.deletions != nil && b.w.Chance(4) {
		b.stepDeleter()
		b.stepRepair()
	}
	switch p := b.w.Rand.IntN(100); {
	case p < 15:
		b.fetchMetadata()
	case p < 25:
		b.report()
	case p < 27:
		b.flush()
	case len(b.Replicas) == 0:
	case p < 80:
		b.Replicas[b.w.Rand.IntN(len(b.Replicas))].fetch()
	case p < 90:
		b.Replicas[b.w.Rand.IntN(len(b.Replicas))].tick()
	default:
		b.Replicas[b.w.Rand.IntN(len(b.Replicas))].proposeAgain()
	}
}

// flush fsyncs one partition and checkpoints all high watermarks and log start offsets.
func (b *Broker) flush() {
	if len(b.Replicas) == 0 {
		return
	}
	p := b.Replicas[b.w.Rand.IntN(len(b.Replicas))]
	if err := p.Log.Flush(); err != nil {
		panic(err)
	}
	c := b.checkpoints[p.Name]
	c.recovery = p.Log.RecoveryPoint()
	b.checkpoints[p.Name] = c
	b.unsynced = 0 // the metadata store also writes its buffered data periodically
	b.w.Event("partition flushed")
	p.audit()
	for _, p := range b.Replicas {
		p.updateCheckpoint(func(c *checkpoint) { c.highWatermark, c.start = p.Log.HighWatermark(), p.Log.LogStart() })
	}
}

// pickController usually returns the active controller and occasionally a random one.
func (b *Broker) pickController() *controllerNode {
	if c := b.w.activeController(); c != nil && !b.w.Chance(10) {
		return c
	}
	return b.w.controllers[b.w.Rand.IntN(len(b.w.controllers))]
}

// fetchMetadata fetches the metadata log from a controller, starting at the end of the local copy.
func (b *Broker) fetchMetadata() {
	if b.metadataWait.Busy(b.w.Now) {
		return
	}
	b.contactOldQuorum()
	if b.w.activeController() == nil && b.confirmed && b.w.Chance(4) {
		if !b.promise.Held() {
			b.peerMetadata()
		}
		return
	}
	call, from, c := b.metadataWait.Begin(b.w.Now), b.replay.NextOffset(), b.pickController()
	registered := b.epoch != kafka.NoBrokerEpoch
	if from != b.metadataEnd().Offset {
		panic("sim: replay offset differs from the end of the metadata log on disk")
	}
	instance, sentAt := b.Starts, b.w.Now
	b.w.Net.Send(b.Node(), c.node(), func() {
		if !c.active() {
			return
		}
		data, snapshot, epoch := c.raft.Batches(from), c.snapshotFor(b, from), c.state.Epoch
		renewLease := c.serveSteadyFetch(b, sentAt, from, data)
		b.w.Net.Send(c.node(), b.Node(), func() {
			switch {
			case b.Starts != instance || !b.metadataWait.Done(call) || !b.acceptsEpoch(epoch):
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

// CancelMetadataFetch resets the connection of the outstanding metadata fetch, so that the broker retries before the timeout.
func (b *Broker) CancelMetadataFetch() { b.metadataWait.Cancel() }

// metadataEnd returns the end offset of the local metadata log and the epoch of its last batch.
func (b *Broker) metadataEnd() kafka.EpochOffset {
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
func (b *Broker) takeMetadata(data []byte, registered bool) {
	if first, _, err := batch.Next(data); err == nil && b.promise.Rejects(first.Epoch()) {
		return // the fetch was sent before the recovery promise
	}
	n := 0
	for v := range batch.All(data) {
		n += v.Size()
		if b.w.Chance(8) {
			break
		}
	}
	if n > 0 {
		b.metadata = append(b.metadata, data[:n:n])
		if !incarnation.SyncMetadata() {
			b.unsynced++
		}
		if _, err := b.replay.Feed(data[:n]); err != nil {
			b.w.Failf("MetadataLogMatching", "broker %d failed to replay the metadata log: %v", b.ID, err)
		}
	}
	if r := b.Image().Broker(b.ID); registered && n == len(data) && r != nil && r.Epoch == b.epoch {
		b.confirmed, b.Unconfirmed = true, false
	}
	b.w.oracle.committedImage(b.w, b.Image()) // the broker may be ahead of what the controllers have folded
	if b.confirmed {
		b.publish()
	}
}

// publish applies the current image to the partitions and coordinators.
func (b *Broker) publish() {
	again := b.logsDeferred && !b.Unconfirmed
	if b.published == b.replay.NextOffset() && !again {
		return
	}
	b.logsDeferred = b.logsDeferred && !again
	b.published = b.replay.NextOffset()
	for _, s := range b.services {
		s.ApplyElection()
	}
	im := b.Image()
	for t := range im.Topics() {
		for id, p := range t.Partitions() {
			b.assign(im, t, id, p)
		}
	}
	if b.fastFailover() {
		b.monitor.publish(im, b.published)
	}
	for _, s := range b.services {
		s.ScheduleElection(im)
	}
}

func (b *Broker) assign(im *image.Image, t *image.Topic, id kafka.PartitionID, state *image.Partition) {
	mine := false
	for _, r := range state.Replicas {
		mine = mine || r == b.ID
	}
	name := kafka.TopicPartition{Topic: t.Name, Partition: id}
	if !mine {
		b.removeReplica(name, t.ID)
		return
	}
	p := b.Replica(name)
	if p == nil {
		if !b.has(name) && !core.MayCreateLog(b.Unconfirmed) {
			b.logsDeferred = true
			b.w.Event("log creation deferred by an unconfirmed image")
			return
		}
		b.noteLostDirectory(name, t.ID, state)
		p = b.open(name, t.ID)
		b.Replicas = append(b.Replicas, p)
	}
	p.applyImage(im, state)
}

// Replica returns the broker's replica of a partition, or nil if it has none.
func (b *Broker) Replica(name kafka.TopicPartition) *Replica {
	for _, p := range b.Replicas {
		if p.Name == name {
			return p
		}
	}
	return nil
}

// report sends a registration request, or a heartbeat if one is due.
func (b *Broker) report() {
	if b.heartbeatWait.Busy(b.w.Now) || b.w.Now < b.heartbeatDue {
		return
	}
	call := b.heartbeatWait.Begin(b.w.Now)
	b.heartbeatDue = b.w.Now + heartbeatMs
	if b.epoch == kafka.NoBrokerEpoch {
		b.w.callController(b.Node(), b.pickController(), b.registration(), func(r kmsg.Response) {
			if b.heartbeatWait.Done(call) {
				b.registered(r)
			}
		})
		return
	}
	b.reportDirectory()
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.Version = 1
	req.BrokerID, req.BrokerEpoch, req.CurrentMetadataOffset = int32(b.ID), int64(b.epoch), int64(b.published)-1
	req.WantFence, req.WantShutdown = b.published == 0, b.stopping
	b.identity.ShutdownRequested = b.identity.ShutdownRequested || b.stopping
	b.w.callController(b.Node(), b.pickController(), req, func(r kmsg.Response) {
		if b.heartbeatWait.Done(call) {
			b.onHeartbeatResponse(r)
		}
	})
}

func (b *Broker) registration() kmsg.Request {
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.Version = 4
	req.BrokerID, req.ClusterID = int32(b.ID), clusterID
	req.IncarnationID, req.Rack = b.identity.ID, b.rack()
	b.begun.Report(req)
	l := kmsg.NewBrokerRegistrationRequestListener()
	l.Name, l.Host, l.Port = "PLAINTEXT", "localhost", uint16(9092+b.ID)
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

func (b *Broker) registered(r kmsg.Response) {
	resp, ok := r.(*kmsg.BrokerRegistrationResponse)
	if !ok || resp.ErrorCode != 0 {
		return
	}
	b.epoch, b.heartbeatDue = kafka.BrokerEpoch(resp.BrokerEpoch), 0
	b.identity.Register(b.epoch, b.unflushed())
	b.w.Tracef("broker %d registered with epoch %d", b.ID, b.epoch)
}

func (b *Broker) onHeartbeatResponse(r kmsg.Response) {
	resp, ok := r.(*kmsg.BrokerHeartbeatResponse)
	if !ok {
		return
	}
	switch errcode.Code(resp.ErrorCode) {
	case errcode.None:
	case errcode.StaleBrokerEpoch, errcode.BrokerIDNotRegistered:
		b.w.Tracef("broker %d has a stale or unknown registration", b.ID)
		b.w.Event("registered again")
		b.epoch, b.heartbeatDue = kafka.NoBrokerEpoch, 0
		return
	default:
		return
	}
	if b.unfenced == resp.IsFenced {
		b.unfenced = !resp.IsFenced
		b.w.Tracef("broker %d: fenced=%t", b.ID, resp.IsFenced)
	}
	if resp.ShouldShutdown && b.stopping {
		b.stopped()
	}
}
