package cluster

import (
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/incarnation"
	"kvorum/broker/ledger"
	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/integration/sim/internal/powerloss"
	"kvorum/internal/kafka"
	kvfs "kvorum/internal/vfs"
)

// disk is everything that a broker has stored. An operator can copy it, restore the copy, or replace it.
type disk struct {
	// generation counts replacements and is part of the directory ID. inode differs between a disk and its copy.
	generation byte
	inode      uint64

	// fs holds the partitions. Their checkpoints are written atomically and durably.
	fs          *vfs.MemFS
	checkpoints map[kafka.TopicPartition]checkpoint
	// inventory lists the partitions whose logs the broker has opened.
	inventory map[kafka.TopicPartition]kafka.TopicID
	// durable is the oracle's knowledge of the offsets up to which the closed logs must have survived. Only plans with Flush have any.
	durable map[kafka.TopicPartition]kafka.Offset
	// strays describes the logs of reassigned replicas that the broker keeps. Only runs with deletions have any, and those never copy a disk.
	strays []*storage.SetAside
	// metadata is the metadata log. Its last unsynced chunks exist only in process memory.
	metadata [][]byte
	unsynced int
	// identity is the incarnation that owns the disk, or nil before the first start. clean is the clean shutdown marker.
	identity *incarnation.Record
	clean    bool
	// journal holds the ISR expansions that were proposed but not decided yet. Each is durable before it is sent.
	journal map[kafka.TopicPartition]*core.Proposal
	// ledger holds the evidence of lost tails. Every change is durable.
	ledger *ledger.Ledger
}

// checkpoint holds a partition's entries in the checkpoint files.
type checkpoint struct{ highWatermark, recovery, start, cleaned kafka.Offset }

func newDisk(generation byte) disk {
	return disk{
		generation: generation, fs: vfs.NewCrashableMem(), checkpoints: map[kafka.TopicPartition]checkpoint{},
		inventory: map[kafka.TopicPartition]kafka.TopicID{}, journal: map[kafka.TopicPartition]*core.Proposal{}, durable: map[kafka.TopicPartition]kafka.Offset{},
		ledger: ledgerOf(nil),
	}
}

// copied returns a durable copy that shares nothing mutable with the disk.
func (d *disk) copied(inode uint64) disk {
	c := *d
	c.inode, c.fs = inode, vfs.NewCrashableMem()
	c.checkpoints, c.inventory, c.journal = maps.Clone(d.checkpoints), maps.Clone(d.inventory), maps.Clone(d.journal)
	c.metadata, c.durable = slices.Clone(d.metadata), maps.Clone(d.durable)
	c.ledger = ledgerOf(d.ledger.Lines())
	if d.identity != nil {
		c.identity = new(*d.identity)
	}
	copyTree(d.fs, c.fs, "/")
	return c
}

func copyTree(from, to *vfs.MemFS, dir string) {
	names, err := from.List(dir)
	must(err)
	for _, name := range names {
		file := from.PathJoin(dir, name)
		info, err := from.Stat(file)
		must(err)
		if info.IsDir() {
			must(to.MkdirAll(file, 0o755))
			copyTree(from, to, file)
		} else {
			must(kvfs.Replace(to, file, powerloss.Contents(from, file)))
		}
	}
	powerloss.Sync(to, dir)
}

// must panics on an error from the in-memory file system, which only a bug in the simulator can cause.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

// backUp copies the disk, whether or not the broker is running.
func (b *Broker) backUp() {
	b.w.Tracef("the disk of broker %d is backed up", b.ID)
	b.backup = new(b.copied(uint64(b.w.Step) + 1))
}

// restoreBackup replaces the disk of a stopped broker with its last backup, if there is one.
func (b *Broker) restoreBackup() {
	if b.backup != nil {
		b.w.Tracef("broker %d is restored from its backup", b.ID)
		b.w.Event("stale disk restored")
		b.disk, b.backup = *b.backup, nil
	}
}

// replaceDisk gives a stopped broker an empty disk with a new directory ID.
func (b *Broker) replaceDisk() {
	b.w.Tracef("broker %d gets an empty disk", b.ID)
	b.w.Event("disk replaced")
	b.disk, b.backup = newDisk(b.generation+1), nil
}

// removeDirectory deletes the directory of one partition on a stopped broker.
func (b *Broker) removeDirectory(name kafka.TopicPartition) {
	b.w.Tracef("the directory of %s on broker %d is removed", name, b.ID)
	b.w.Event("partition directory removed")
	must(b.fs.RemoveAll("/" + name.String()))
	powerloss.Sync(b.fs, "/")
}

// verifyLogs opens the logs in the inventory, and returns the identity that the broker must register with.
func (b *Broker) verifyLogs(begun incarnation.Start, fresh kafka.UUID) incarnation.Start {
	b.ledger = ledgerOf(b.ledger.Lines())
	for _, name := range allPartitions() {
		id, listed := b.inventory[name]
		if !listed {
			continue
		}
		p := b.open(name, id)
		if b.Replicas = append(b.Replicas, p); p.Log.Loss() != nil {
			b.w.Event("lost log detected")
			begun, _ = begun.AfterLoss(fresh, name.Topic, false)
		}
	}
	return begun
}

// watchLoss enables lost record detection for a log if the plan's faults can lose records.
func (b *Broker) watchLoss(o *storage.Options) {
	if !b.w.Plan.FullStops && !b.w.Plan.Deletion.Enabled {
		return
	}
	_, o.HadSegments = b.inventory[o.Partition]
	o.HighWatermark, o.DetectLoss = b.checkpoints[o.Partition].highWatermark, true
	b.inventory[o.Partition] = o.TopicID
}

// reportDirectory reports the replicas that the image assigns to a different directory to the controller.
func (b *Broker) reportDirectory() {
	if b.generation == 0 || !b.confirmed {
		return
	}
	dir := kmsg.AssignReplicasToDirsRequestDirectory{ID: b.directory()}
	for _, p := range b.Replicas {
		if PartitionIn(b.Image(), p.Name).Directory(b.ID) != b.directory() {
			dir.Topics = append(dir.Topics, kmsg.AssignReplicasToDirsRequestDirectoryTopic{
				TopicID: p.TopicID, Partitions: []kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{{Partition: int32(p.Name.Partition)}},
			})
		}
	}
	if len(dir.Topics) > 0 {
		req := &kmsg.AssignReplicasToDirsRequest{BrokerID: int32(b.ID), BrokerEpoch: int64(b.epoch), Directories: []kmsg.AssignReplicasToDirsRequestDirectory{dir}}
		b.w.callController(b.Node(), b.pickController(), req, func(kmsg.Response) {})
	}
}
