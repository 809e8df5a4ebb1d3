package replicatier

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/remote/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// When tiered storage is disabled for a topic, the leader's local start offset becomes the log start offset (KIP-950). A follower's local log may start
// later, especially if it started after the last remote segment (KIP-1023). It is therefore repaired like a corrupt replica, with a copy of the leader's
// log. If it becomes the leader first, it deletes no record that another replica has (core.UntieredStart).
//
// The leader raises its log start offset in three steps, because the records below that offset are deleted for good:
//
//  1. It selects the offset. A broker that has led in the current epoch while the topic was still tiered is the leader that KIP-950 refers to, and uses its
//     own local start offset. Any other leader needs the local start offsets of all replicas.
//  2. It has a controller confirm its metadata. The image on which the selection rests could otherwise be outdated.
//  3. It raises the offset if the confirmed image still disables tiered storage, and the leader epoch is still the one of the selection.

// untieringRetry is the time between two attempts to raise the log start offsets of the partitions that are no longer tiered.
const untieringRetry = time.Second

// maxConcurrentDeletions limits the partitions that query their replicas or write their log start offsets concurrently.
const maxConcurrentDeletions = 8

// Reconsider implements replica.Tier. It hands a leader that lacks its prefix to Tiers.Run.
func (r *Replica) Reconsider() {
	if l := r.Log(); l == nil || l.Tiering().IsLocal() {
		return
	}
	// The leader and the config must come from the same image, because one image can both elect this broker and disable tiered storage.
	im := r.tiers.client.Image()
	enabled, _ := im.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: r.Name().Topic}, kafka.TieringConfig)
	if state := im.Partition(r.TopicID(), r.Name().Partition); state != nil && state.Leader == r.tiers.client.Self && kafka.EnablesTiering(enabled) {
		r.ledTiered.Store(new(state.LeaderEpoch))
	}
	if _, due := r.untieringDue(); !due {
		return
	}
	t := r.tiers
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, known := t.untiering[r]; !known {
		t.untiering[r] = ""
		loop.Wake(t.wake)
	}
}

// untieringDue reports whether this broker leads a partition whose config calls for the deletion of its remote prefix.
func (r *Replica) untieringDue() (kafka.LeaderEpoch, bool) {
	l := r.Log()
	if l == nil || !l.Tiering().State().LacksPrefix() || !l.Config().DisablesTiering() || l.Config().Held {
		return kafka.NoEpoch, false
	}
	epoch, leads := r.LeaderEpoch()
	return epoch, leads && r.CheckLeader(epoch) == nil
}

// Run raises the log start offsets of the partitions for which tiered storage was disabled, until ctx is done. confirm must return once the
// broker has applied all metadata that was committed before the call.
func (t *Tiers) Run(ctx context.Context, confirm func(context.Context) error) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.wake:
		}
		for !t.Untier(ctx, confirm) && clock.Sleep(ctx, untieringRetry) {
		}
	}
}

// prefixDeletion is a selected deletion of the records below start.
type prefixDeletion struct {
	r     *Replica
	epoch kafka.LeaderEpoch
	start kafka.Offset
	// waitsFor describes why the leader lacks records even after the deletion.
	waitsFor string
}

// Untier selects, confirms and carries out the pending deletions. It reports whether none remain.
func (t *Tiers) Untier(ctx context.Context, confirm func(context.Context) error) (done bool) {
	var selected []*prefixDeletion
	t.mu.Lock()
	for r := range t.untiering {
		if epoch, due := r.untieringDue(); due {
			selected = append(selected, &prefixDeletion{r: r, epoch: epoch})
		} else {
			delete(t.untiering, r)
		}
	}
	t.mu.Unlock()
	loop.ForEach(selected, maxConcurrentDeletions, func(d *prefixDeletion) { d.selectStart(ctx) })
	var unconfirmed error
	if slices.ContainsFunc(selected, func(d *prefixDeletion) bool { return d.start != kafka.NoOffset }) {
		attempt, cancel := context.WithTimeout(ctx, t.client.Fetch.Timeout)
		unconfirmed = confirm(attempt)
		cancel()
	}
	loop.ForEach(selected, maxConcurrentDeletions, func(d *prefixDeletion) {
		if unconfirmed != nil {
			d.waitsFor = "no controller confirms the metadata"
		} else {
			d.apply()
		}
	})
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range selected {
		if _, due := d.r.untieringDue(); !due {
			delete(t.untiering, d.r)
		} else if t.untiering[d.r] != d.waitsFor && d.waitsFor != "" {
			t.untiering[d.r] = d.waitsFor
			t.client.Log.Warn("tiered storage is disabled, and the leader lacks the earliest records", "partition", d.r.Name(), "reason", d.waitsFor)
		}
	}
	return len(t.untiering) == 0
}

// selectStart sets the new log start offset, or NoOffset if no record may be deleted yet.
func (d *prefixDeletion) selectStart(ctx context.Context) {
	l := d.r.Log()
	if d.start = kafka.NoOffset; l == nil {
		return
	}
	local := l.LocalStart()
	if led := d.r.ledTiered.Load(); led != nil && *led == d.epoch {
		d.start = local
		return
	}
	peers := d.r.Peers(ctx)
	start, known := core.UntieredStart(local, peers)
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
	epoch, due := d.r.untieringDue()
	// AdvanceLogStart reports a storage failure itself. After any other error, this broker is no longer the leader.
	if due && epoch == d.epoch && d.start != kafka.NoOffset && d.r.AdvanceLogStart(epoch, d.start) == nil {
		d.r.tiers.client.Log.Warn("tiered storage is disabled, deleting the records that are only in remote storage", "partition", d.r.Name(), "log_start", d.start)
	}
}
