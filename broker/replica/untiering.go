package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	remotecore "kvorum/broker/remote/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// When tiered storage is disabled for a topic, the leader's local start offset becomes the log start offset (KIP-950). A follower's local log may start
// later, especially if it started after the last remote segment (KIP-1023). It is therefore repaired like a corrupt replica, with a copy of the leader's
// log. If it becomes the leader first, it deletes no record that another replica has (remotecore.UntieredStart).

// errLeaderLacksPrefix postpones a repair that would gain no records.
var errLeaderLacksPrefix = errors.New("the leader cannot supply the records before this replica's first segment")

// untieringRetry is the time between two attempts to raise the log start offsets of the partitions that are no longer tiered.
const untieringRetry = time.Second

// untiering holds the partitions whose log start offset RunUntiering has yet to raise.
type untiering struct {
	wake chan struct{} // capacity 1

	mu sync.Mutex
	// pending maps each partition to the last logged reason for which it waits.
	pending map[*Partition]string
}

// skipRemotePrefix is called when a partition's role or config may have changed. It hands a leader that lacks its prefix to RunUntiering.
func (p *Partition) skipRemotePrefix() {
	if l := p.Log(); l == nil || !l.MayBeTiered() {
		return
	}
	// The leader and the config must come from the same image, because one image can both elect this broker and disable tiered storage.
	im := p.owner.image.Load()
	enabled, _ := im.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: p.name.Topic}, kafka.TieringConfig)
	if state := im.Partition(p.topicID, p.name.Partition); state != nil && state.Leader == p.owner.self && kafka.EnablesTiering(enabled) {
		p.ledTiered.Store(new(state.LeaderEpoch))
	}
	if _, due := p.untieringDue(); !due {
		return
	}
	u := &p.owner.untiering
	u.mu.Lock()
	defer u.mu.Unlock()
	if _, known := u.pending[p]; !known {
		u.pending[p] = ""
		select {
		case u.wake <- struct{}{}:
		default:
		}
	}
}

// untieringDue reports whether this broker leads a partition whose config calls for the deletion of its remote prefix.
func (p *Partition) untieringDue() (kafka.LeaderEpoch, bool) {
	l := p.Log()
	if l == nil || !l.LacksPrefix() || !l.Config().DisablesTiering() || l.Config().Held {
		return kafka.NoEpoch, false
	}
	epoch, leads := p.LeaderEpoch()
	return epoch, leads && p.fault() == nil
}

// RunUntiering raises the log start offsets of the partitions for which tiered storage was disabled, until ctx is done. confirm must return once the
// broker has applied all metadata that was committed before the call.
func (ps *Partitions) RunUntiering(ctx context.Context, confirm func(context.Context) error) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-ps.untiering.wake:
		}
		for !ps.untier(ctx, confirm) && clock.Sleep(ctx, untieringRetry) {
		}
	}
}

// prefixDeletion is a selected deletion of the records below start.
type prefixDeletion struct {
	p     *Partition
	epoch kafka.LeaderEpoch
	start kafka.Offset
	// waitsFor describes why the leader lacks records even after the deletion.
	waitsFor string
}

// untier selects, confirms and carries out the pending deletions. It reports whether none remain.
func (ps *Partitions) untier(ctx context.Context, confirm func(context.Context) error) (done bool) {
	u := &ps.untiering
	var selected []*prefixDeletion
	u.mu.Lock()
	for p := range u.pending {
		if epoch, due := p.untieringDue(); due {
			selected = append(selected, &prefixDeletion{p: p, epoch: epoch})
		} else {
			delete(u.pending, p)
		}
	}
	u.mu.Unlock()
	inParallel(selected, func(d *prefixDeletion) { d.selectStart(ctx) })
	var unconfirmed error
	if slices.ContainsFunc(selected, func(d *prefixDeletion) bool { return d.start != kafka.NoOffset }) {
		attempt, cancel := context.WithTimeout(ctx, ps.rules.Timeout)
		unconfirmed = confirm(attempt)
		cancel()
	}
	inParallel(selected, func(d *prefixDeletion) {
		if unconfirmed != nil {
			d.waitsFor = "no controller confirms the metadata"
		} else {
			d.apply()
		}
	})
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, d := range selected {
		if _, due := d.p.untieringDue(); !due {
			delete(u.pending, d.p)
		} else if u.pending[d.p] != d.waitsFor && d.waitsFor != "" {
			u.pending[d.p] = d.waitsFor
			ps.logger.Warn("tiered storage is disabled, and the leader lacks the earliest records", "partition", d.p.name, "reason", d.waitsFor)
		}
	}
	return len(u.pending) == 0
}

// selectStart sets the new log start offset, or NoOffset if no record may be deleted yet.
func (d *prefixDeletion) selectStart(ctx context.Context) {
	l := d.p.Log()
	if d.start = kafka.NoOffset; l == nil {
		return
	}
	local := l.LocalStart()
	if led := d.p.ledTiered.Load(); led != nil && *led == d.epoch {
		d.start = local
		return
	}
	peers := d.p.Peers(ctx)
	start, known := remotecore.UntieredStart(local, peers)
	for _, peer := range peers {
		if !peer.Responded {
			d.waitsFor = fmt.Sprintf("broker %d may have them, but does not respond", peer.Broker)
		} else if known && start < local && peer.LocalStart == start {
			d.waitsFor = fmt.Sprintf("broker %d has them and should become the leader", peer.Broker)
		}
	}
	if known && start > l.LogStart() {
		d.start = start
	}
}

// apply raises the log start offset if the confirmed metadata still calls for it.
func (d *prefixDeletion) apply() {
	epoch, due := d.p.untieringDue()
	// AdvanceLogStart reports a storage failure itself. After any other error, this broker is no longer the leader.
	if due && epoch == d.epoch && d.start != kafka.NoOffset && d.p.AdvanceLogStart(epoch, d.start) == nil {
		d.p.owner.logger.Warn("tiered storage is disabled, deleting the records that are only in remote storage", "partition", d.p.name, "log_start", d.start)
	}
}

// checkLeaderHasPrefix returns nil if the leader has its whole log on disk, and that log starts before the local records of this follower.
func (p *Partition) checkLeaderHasPrefix(ctx context.Context, leader kafka.BrokerID) error {
	ctx, cancel := context.WithTimeout(ctx, p.owner.rules.Timeout)
	defer cancel()
	link, err := p.owner.dial(ctx, leader)
	if err != nil {
		return err
	}
	defer link.Close()
	q := remoteStartQuery{p: p, link: link}
	q.at.LeaderEpoch, _ = p.LeaderEpoch()
	logStart, localStart, err := q.starts(ctx)
	if err == nil && (logStart.Offset < localStart.Offset || localStart.Offset >= p.Log().LocalStart()) {
		return errLeaderLacksPrefix
	}
	return err
}

// leaderLogSize returns the size of the leader's local log in bytes, or 0 if the leader does not report it. DescribeLogDirs needs DESCRIBE on the cluster,
// which replication does not need. A rejection must not prevent the copy, because the follower would then lack the records indefinitely.
func (p *Partition) leaderLogSize(ctx context.Context, leader kafka.BrokerID) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, p.owner.rules.Timeout)
	defer cancel()
	link, err := p.owner.dial(ctx, leader)
	if err != nil {
		return 0, err
	}
	defer link.Close()
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: p.name.Topic, Partitions: []int32{int32(p.name.Partition)}}}
	resp, err := link.Do(ctx, req)
	if err != nil {
		return 0, err
	}
	response, ok := resp.(*kmsg.DescribeLogDirsResponse)
	if !ok {
		return 0, fmt.Errorf("unexpected response %T to DescribeLogDirs", resp)
	}
	for _, dir := range response.Dirs {
		for _, topic := range dir.Topics {
			for _, replica := range topic.Partitions {
				if topic.Topic == p.name.Topic && replica.Partition == int32(p.name.Partition) && !replica.IsFuture {
					return replica.Size, nil
				}
			}
		}
	}
	return 0, nil
}
