package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

// catalogTimeout limits each wait for __remote_log_metadata, so that a task whose metadata partition is offline frees its slot.
const catalogTimeout = 30 * time.Second

// errNoWork is the result of a task whose work disappeared while it waited.
var errNoWork = errors.New("nothing to do")

// errPostponed is the result of a deletion that waits for a controller or for another replica.
var errPostponed = errors.New("the deletion is postponed")

// inFlight describes the segment that is being uploaded.
type inFlight struct {
	id atomic.Pointer[core.SegmentID]
	// stalled is true if the upload has made no progress for uploadStallTimeout and has not returned.
	stalled atomic.Bool
}

func (f *inFlight) load() core.SegmentID {
	if id := f.id.Load(); id != nil {
		return *id
	}
	return core.SegmentID{}
}

// decision applies the core's rules to one state of a replica and its catalog. It is valid only within Catalogs.View.
type decision struct {
	service *Service
	name    core.Partition
	leader  core.Leader
	leads   bool
	nowMs   int64
}

// decide treats the catalog as current and the log as replicated. A caller that acts on the result must have established both.
func (s *Service) decide(t *tracked, c *core.Catalog, r replicaState) decision {
	return decision{service: s, name: t.name, leads: r.leads, nowMs: time.Now().UnixMilli(), leader: core.Leader{
		Log: r.layout, Epoch: r.epoch, Catalog: c, Policy: r.config.RemotePolicy(), Mode: r.config.RemoteMode(), CatalogCurrent: r.leads,
		Broker: s.cfg.Self, Confirmed: r.confirmed, Copying: t.copying.load(), Leads: r.leads, KvorumReplicas: r.kvorumReplicas, Replicated: true,
	}}
}

func (d decision) nextCopy() (core.Segment, bool) { return d.leader.NextCopy(d.nowMs) }

// selectExpiry returns what is due for deletion by this broker's own metadata and clock.
func (d decision) selectExpiry() core.Expiry {
	e := d.leader.Select(d.nowMs)
	e.Expired, e.Superseded = d.service.withoutSpared(d.name, e.Expired), d.service.withoutSpared(d.name, e.Superseded)
	return e
}

// minSettleTime is the shortest time between the two deletions of an unfinished copy (see core.Segment.Settling).
const minSettleTime = 5 * time.Second

// withoutSpared removes the segments that are settling, and the inherited segments of a restored cluster until the operator allows their deletion.
func (s *Service) withoutSpared(p core.Partition, segments []core.Segment) []core.Segment {
	nowMs, settleMs, deleteInherited := time.Now().UnixMilli(), max(s.cfg.Interval, minSettleTime).Milliseconds(), s.tuning.Load().DeleteInherited
	return slices.DeleteFunc(segments, func(segment core.Segment) bool {
		location, err := s.locate(p, segment)
		return segment.Settling(nowMs, settleMs) || !deleteInherited && err == nil && location != s.ownLocation(p, segment)
	})
}

// replicaState is what the decisions need from a replica. It is read before Catalogs.View, so that no log is locked while the catalog is.
type replicaState struct {
	log              *storage.Log
	layout           core.Log
	config           storage.LogConfig
	epoch            kafka.LeaderEpoch
	leads, confirmed bool
	kvorumReplicas   []kafka.BrokerID
}

// stateOf returns false if the replica has no usable log.
func (s *Service) stateOf(t *tracked) (replicaState, bool) {
	r := replicaState{log: t.replica.Log(), confirmed: s.cfg.Confirmed()}
	if r.log == nil || r.log.Err() != nil {
		return r, false
	}
	r.epoch, r.leads = t.replica.LeaderEpoch()
	r.config, r.layout = r.log.Config(), r.log.Layout()
	r.layout.Defective, r.kvorumReplicas = s.cfg.Reader.Defective(t.name), t.replica.KvorumReplicas()
	return r, true
}

// synchronize reads the catalog to its end and returns the replica's state. It fails if the leader epoch changed in the meantime, because the catalog is
// current only if it was read after the election.
func (s *Service) synchronize(ctx context.Context, t *tracked) (replicaState, error) {
	epoch, _ := t.replica.LeaderEpoch()
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	if err := s.cfg.Catalogs.Sync(ctx, t.name); err != nil {
		return replicaState{}, fmt.Errorf("read the list of remote segments: %w", err)
	}
	r, ok := s.stateOf(t)
	if !ok || r.epoch != epoch {
		return r, errNoWork
	}
	return r, nil
}

// confirm returns once a controller has confirmed the broker's metadata, with a time that another node's clock vouches for.
func (s *Service) confirm(ctx context.Context) (nowMs int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	if nowMs, err = s.cfg.Confirm(ctx); err != nil {
		return 0, fmt.Errorf("%w until a controller confirms the metadata: %w", errPostponed, err)
	}
	return nowMs, nil
}

// record appends a record for each segment, in the given state, and waits until the catalog has applied them.
func (s *Service) record(ctx context.Context, p core.Partition, state core.State, segments ...core.Segment) error {
	records := make([]core.Record, len(segments))
	for i, segment := range segments {
		segment.State, segment.Broker, segment.EventMs = state, s.cfg.Self, time.Now().UnixMilli()
		records[i] = core.Record{Type: core.SegmentUpdated, Partition: p, Segment: segment}
		if state == core.CopyStarted {
			records[i].Type = core.SegmentAdded
		}
	}
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	if err := s.cfg.Catalogs.Append(ctx, records...); err != nil {
		return fmt.Errorf("update the list of remote segments: %w", err)
	}
	return nil
}
