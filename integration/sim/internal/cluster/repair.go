package cluster

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/deletion"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/replica/rebuild"
	"kvorum/broker/storage"
	"kvorum/integration/sim/internal/network"
	"kvorum/integration/sim/internal/powerloss"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// This file is the shell that repairs a replica which lacks a prefix or may have missed a purge. It repeats the steps of broker/replica/rebuild.

// repairCopy is a copy of the leader's log that is going to replace a replica's log.
type repairCopy struct {
	log      *storage.Log
	follower *core.Follower
	fetching network.Call
}

func repairDir(name kafka.TopicPartition) string { return "/" + name.String() + "-future" }

// stepRepair takes the next step in the repair of a random replica, if it needs one.
func (b *Broker) stepRepair() {
	if len(b.Replicas) == 0 || b.published == 0 {
		return
	}
	p := b.Replicas[b.w.Rand.IntN(len(b.Replicas))]
	_, missing := b.fs.Stat(repairDir(p.Name))
	a := core.RepairState{
		Unconfirmed: b.Unconfirmed, Self: b.ID, Leader: p.leaderID, CopyExists: missing == nil,
		MissesPrefix: p.Log.Deletions().PrefixGap() == deletion.MissingPrefix, Stale: p.follower != nil && p.follower.Stale(),
	}
	state := PartitionIn(b.Image(), p.Name)
	withdrawn := state.Directory(b.ID) == kafka.DirectoryLost
	repaired := !a.CopyExists && !a.MissesPrefix && !core.AwaitsPrefixHolder(b.ID, p.resignedAt, p.Log.Deletions().Note().State, state.ISR)
	switch {
	case p.Leader != nil && a.CopyExists:
		p.dropCopy()
	case p.Leader != nil:
		if a.MissesPrefix && !a.Unconfirmed && !withdrawn && p.Leader.PrefixHolder(p.Log.LogStart()) != kafka.NoLeader {
			b.w.Event("leader resigned for a prefix")
			p.resignedAt = p.Log.LogStart()
			p.assignDirectory(kafka.DirectoryLost)
		}
	case withdrawn && (a.Leader == kafka.NoLeader || repaired):
		p.resignedAt = 0
		p.assignDirectory(b.directory())
	case a.Method() != core.NoRepair:
		p.fetchCopy()
	}
}

// assignDirectory reports a replica's directory to the controller, unless an earlier report is outstanding.
func (p *Replica) assignDirectory(dir kafka.DirectoryID) {
	b := p.Broker
	if p.assigning.Busy(p.w.Now) {
		return
	}
	p.assigning.Begin(p.w.Now)
	p.w.Tracef("broker %d assigns %s to directory %v", b.ID, p.Name, dir)
	topic := kmsg.AssignReplicasToDirsRequestDirectoryTopic{
		TopicID: p.TopicID, Partitions: []kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{{Partition: int32(p.Name.Partition)}},
	}
	req := &kmsg.AssignReplicasToDirsRequest{BrokerID: int32(b.ID), BrokerEpoch: int64(b.epoch)}
	req.Directories = []kmsg.AssignReplicasToDirsRequestDirectory{{ID: dir, Topics: []kmsg.AssignReplicasToDirsRequestDirectoryTopic{topic}}}
	p.w.callController(b.Node(), b.pickController(), req, func(kmsg.Response) {})
}

// openCopy opens the copy that an earlier process has left, or creates one. No checkpoint describes a copy.
func (p *Replica) openCopy() {
	b, dir := p.Broker, repairDir(p.Name)
	_, missing := b.fs.Stat(dir)
	p.repair = &repairCopy{log: b.openLog(p.logOptions(dir)), follower: core.NewFollower(p.Epoch)}
	if p.repair.log.SetConfig(p.Log.Config()); missing != nil {
		p.w.Tracef("broker %d starts to repair %s", b.ID, p.Name)
		must(p.repair.log.TruncateFullyAndStartAt(0))
	}
}

// dropCopy abandons a repair.
func (p *Replica) dropCopy() {
	if p.repair != nil {
		must(p.repair.log.Abandon())
	}
	p.repair = nil
	must(p.Broker.fs.RemoveAll(repairDir(p.Name)))
}

// fetchCopy sends the copy's next fetch, which reads only committed records.
func (p *Replica) fetchCopy() {
	if p.repair == nil {
		p.openCopy()
	}
	w, b, c := p.w, p.Broker, p.repair
	c.follower.Elected(p.Epoch)
	fetchReq, ok := c.follower.NextFetch(follower.PositionOf(c.log))
	if !ok || c.fetching.Busy(w.Now) {
		return
	}
	fetchReq.Note, fetchReq.Noted = c.log.Deletions().Note(), true
	call, leader := c.fetching.Begin(w.Now), w.Brokers[p.leaderID]
	w.Net.Send(b.Node(), leader.Node(), func() {
		source := leader.Replica(p.Name)
		if source == nil || source.Leader == nil || source.Epoch != fetchReq.LeaderEpoch {
			return
		}
		a, records := source.respond(fetchReq, source.Log.HighWatermark())
		source.addNote(fetchReq, &a, false)
		source.Leader.AllowSkip(a.HighWatermark)
		w.Net.Send(leader.Node(), b.Node(), func() {
			if b.Replica(p.Name) == p && p.repair == c && c.fetching.Done(call) {
				p.applyToCopy(fetchReq, a, records)
			}
		})
	})
}

// applyToCopy applies a fetch response to the copy, and swaps the logs once the copy has all committed records.
func (p *Replica) applyToCopy(fetchReq core.FetchRequest, a core.FetchResponse, records []byte) {
	c := p.repair
	d, ok := c.follower.HandleResponse(fetchReq, a, follower.PositionOf(c.log), follower.EpochEndsOf(c.log))
	if !ok {
		return
	}
	if err := follower.ApplyChange(c.log, d, records, p.Broker.WallClock(), func() { c.log.SetHighWatermark(d.HighWatermark) }); err != nil {
		p.w.Failf("LogMatching", "broker %d failed to apply a fetch to its copy of %s at offset %d: %v", p.Broker.ID, p.Name, fetchReq.Offset, err)
	}
	switch {
	case d.Rebuild:
		p.w.Event("repair restarted by a purge")
		c.follower.Rebuilt()
		must(c.log.TruncateFullyAndStartAt(0))
	case a.OutOfRange || a.Diverging.Epoch != kafka.NoEpoch || c.log.LogEnd() < a.HighWatermark:
	case p.follower != nil && p.Epoch == c.follower.Epoch():
		p.swapInCopy()
	}
}

// swapInCopy replaces the replica's log with the copy, unless the log has diverged from it.
func (p *Replica) swapInCopy() {
	b, old, copied, stale := p.Broker, p.Log, p.repair.log, p.follower.Stale()
	from, discards, err := rebuild.ReconcileStarts(copied, old)
	must(err)
	complete, err := rebuild.AddTail(copied, old, stale, b.WallClock())
	if must(err); !complete {
		return
	}
	p.w.Tracef("broker %d replaces %s (offsets %d to %d, stale %t) with its copy (offsets %d to %d)", b.ID, p.Name, old.LogStart(), old.LogEnd(), stale,
		copied.LogStart(), copied.LogEnd())
	p.dropPrefix(copied.LogStart(), from, discards)
	if stale {
		p.w.Event("stale replica rebuilt")
	} else if copied.LogStart() < old.LogStart() {
		p.w.Event("prefix fetched again")
	}
	must(copied.Close())
	must(old.Abandon())
	must(b.fs.RemoveAll(old.Dir()))
	must(b.fs.Rename(copied.Dir(), old.Dir()))
	powerloss.Sync(b.fs, "/")
	b.checkpoints[p.Name] = checkpoint{highWatermark: min(old.HighWatermark(), copied.LogEnd()), recovery: copied.RecoveryPoint(), start: copied.LogStart()}
	p.repair = nil
	p.openLog(old.Config(), true)
	p.Log.Succeed(old)
	p.follower.Rebuilt()
	p.audit()
}

// closeGap makes a follower fetch the whole partition again if a power loss has left a gap in its log. The bound on power losses ensures that another
// replica has the records.
func (p *Replica) closeGap(state *image.Partition) {
	b := p.Broker
	if _, ok := p.Log.Gap(); !ok || state.Leader == kafka.NoLeader {
		return
	}
	if state.Leader == b.ID {
		p.w.Failf("LeaderCompleteness", "broker %d leads %s with a gap in its log", b.ID, p.Name)
	}
	p.w.Tracef("broker %d replaces %s, which has a gap, with an empty log", b.ID, p.Name)
	p.dropCopy()
	must(p.Log.Abandon())
	b.deleteLog(p.Name)
	p.source = configSource{}
	p.openLog(p.w.logConfig(), false)
}
