// Package mirroring copies partitions from a source cluster into the mirror topics that this broker leads, and seals them for promotion
// (docs/internals/design/0023-mirroring.md). Package core makes the decisions about each log, and package syncer follows the source's topics and groups.
//
// The Service's loop turns each metadata image into a set of partitions. A router per mirror finds their leaders in the source cluster, and runs a fetcher
// for each of those brokers. One sealer handles the partitions that are being promoted.
package mirroring

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/internal/loop"
	"kvorum/broker/mirroring/source"
	"kvorum/broker/replica"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

// Config holds the dependencies of a Service.
type Config struct {
	Self kafka.BrokerID
	// Lookup returns a partition that this broker hosts.
	Lookup func(kafka.TopicPartition) (*replica.Partition, error)
	// OpenLog returns the log of a partition without waiting for the disk, or nil if the log is not open.
	OpenLog func(kafka.TopicPartition) *storage.Log
	// Unconfirmed reports whether the images may be outdated, because no controller has responded since the broker started.
	Unconfirmed func() bool
	// Controller sends a request to the active controller.
	Controller func(context.Context, kmsg.Request) (kmsg.Response, error)
	// Static holds server.properties, whose config providers resolve the placeholders in credentials.
	Static map[string]string
	Logger *slog.Logger

	// suspected has capacity 1, and signals that a partition waits for a suspicion to be stored.
	suspected chan struct{}
}

// snapshot is what an image says about mirrors. It is immutable.
type snapshot struct {
	image *image.Image
	mirrorstate.State
	partitions map[statetable.Partition]mirror.Partition
	contents   statetable.Contents[statetable.Partition, mirror.Partition]
}

// Service mirrors the partitions that this broker leads. It is safe for concurrent use, but images must be passed to it in order.
type Service struct {
	cfg Config
	// prepared is the latest image. applied is the latest one that the replicas have applied too.
	prepared, applied atomic.Pointer[snapshot]
	outdated          bool // prepared needs a pass of the loop
	changed           loop.Mailbox[*snapshot]
	// led is the loop's latest result. The map is never modified.
	led    atomic.Pointer[ledPartitions]
	budget budget
	// routers is a copy of the loop's routers, by mirror. The map is never modified.
	routers atomic.Pointer[map[string]*router]
}

// ledPartitions holds the mirrored partitions that this broker leads.
type ledPartitions struct {
	partitions map[statetable.Partition]*partition
	// bytes counts the appended bytes of each mirror.
	bytes map[string]*atomic.Int64
}

// New returns a Service that knows no mirrors.
func New(cfg Config) *Service {
	cfg.suspected = make(chan struct{}, 1)
	s := &Service{cfg: cfg, changed: loop.NewMailbox[*snapshot]()}
	empty := &snapshot{image: image.Empty()}
	s.prepared.Store(empty)
	s.applied.Store(empty)
	s.led.Store(new(ledPartitions))
	return s
}

// Prepare makes the mirror topics of an image read-only. It must be called before the replicas apply the image.
func (s *Service) Prepare(c *image.Changes, im *image.Image) {
	next := *s.prepared.Load()
	var topicsChanged, partitionsChanged bool
	next.image = im
	next.State, topicsChanged = mirrorstate.Read(im, next.State)
	if next.contents, partitionsChanged = mirrorstate.Partitions.Read(im, next.contents); partitionsChanged {
		next.partitions = next.contents.Map()
	}
	s.outdated = topicsChanged || partitionsChanged || c.Old.Config(mirrorstate.CredentialsResource) != im.Config(mirrorstate.CredentialsResource)
	if len(next.Topics) > 0 {
		for t := range c.Topics() {
			if t.New != nil && next.readOnly(t.New.ID) {
				s.outdated = true
				break
			}
		}
	}
	s.prepared.Store(&next)
}

// Apply starts and stops mirroring as the prepared image requires. It must be called after the replicas have applied that image.
func (s *Service) Apply() {
	latest := s.prepared.Load()
	s.applied.Store(latest)
	if s.outdated {
		s.changed.Put(latest)
	}
}

// Run mirrors until ctx is done.
func (s *Service) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	sealer := newSealer(&s.cfg)
	running.Go(func() { sealer.run(ctx) })
	running.Go(func() { s.reportSuspicions(ctx) })
	routers := map[string]*router{}
	for {
		select {
		case <-ctx.Done():
			return
		case next := <-s.changed:
			fetched, sealing := s.lead(next)
			sealer.partitions.Put(sealing)
			for name, r := range routers {
				if len(fetched[name].partitions) == 0 || !sameSource(r.source, s.sourceOf(next, name)) {
					r.stop()
					delete(routers, name)
				}
			}
			for name, w := range fetched {
				if routers[name] == nil && len(w.partitions) > 0 {
					routers[name] = startRouter(ctx, &running, s.sourceOf(next, name), &s.budget)
				}
				if r := routers[name]; r != nil {
					r.assign(w.partitions, shareOf(next.Mirrors[name].BytesPerSecond, len(w.partitions), w.total))
				}
			}
			s.routers.Store(new(maps.Clone(routers)))
		}
	}
}

// CredentialProblems checks the credentials of the mirrors that this broker fetches. It reads their keytabs.
func (s *Service) CredentialProblems(node kafka.NodeID) (all []problem.Problem) {
	if routers := s.routers.Load(); routers != nil {
		for _, name := range slices.Sorted(maps.Keys(*routers)) {
			all = append(all, (*routers)[name].cluster.CredentialProblems(node)...)
		}
	}
	return all
}

// workload holds the partitions of a mirror that this broker fetches. total is the number that all brokers fetch.
type workload struct {
	partitions []*partition
	total      int
}

// lead replaces the set of partitions with the one of an image. It returns the partitions to fetch, by mirror, and the partitions to seal. A partition that
// is no longer in the set has finished its last append by then.
func (s *Service) lead(next *snapshot) (fetched map[string]workload, sealing []*partition) {
	before := s.led.Load()
	now := &ledPartitions{partitions: map[statetable.Partition]*partition{}, bytes: map[string]*atomic.Int64{}}
	for name := range next.Mirrors {
		now.bytes[name] = cmp.Or(before.bytes[name], new(atomic.Int64))
	}
	fetched = map[string]workload{}
	for key, a := range next.assignments {
		w := fetched[a.mirror]
		if a.fetches() {
			w.total++
		}
		if a.leader == s.cfg.Self {
			p := before.partitions[key]
			if p == nil || p.assignment != a {
				p = newPartition(&s.cfg, a, next.partitions[key], now.bytes[a.mirror], p)
			}
			now.partitions[key] = p
			if a.fetches() {
				w.partitions = append(w.partitions, p)
			} else if a.phase == mirror.Sealing {
				sealing = append(sealing, p)
			}
		}
		fetched[a.mirror] = w
	}
	for key, p := range before.partitions {
		if now.partitions[key] != p {
			p.close()
		}
	}
	s.led.Store(now)
	return fetched, sealing
}

// assignments yields the partitions that are being mirrored or have yet to be sealed.
func (s *snapshot) assignments(yield func(statetable.Partition, assignment) bool) {
	for id, t := range s.Topics {
		_, defined := s.Mirrors[t.Mirror]
		topic := s.image.Topic(id)
		if topic == nil || t.Phase != mirror.Sealing && (t.Phase != mirror.Mirroring || !defined) {
			continue
		}
		for i := range kafka.PartitionID(topic.PartitionCount()) {
			key := statetable.Partition{Topic: id, Partition: i}
			if s.partitions[key].Stop == nil && !yield(key, s.assignment(topic, i)) {
				return
			}
		}
	}
}

func (s *snapshot) assignment(topic *image.Topic, id kafka.PartitionID) assignment {
	t := s.Topics[topic.ID]
	a := assignment{
		mirror: t.Mirror, name: kafka.TopicPartition{Topic: topic.Name, Partition: id}, topicID: topic.ID, sourceID: t.SourceID,
		leader: kafka.NoLeader, phase: t.Phase, sinceMs: t.SinceMs, paused: s.Mirrors[t.Mirror].Paused || t.Paused, attempt: t.Attempt,
		sourceCompacts: strings.Contains(t.Configs["cleanup.policy"], "compact"),
	}
	stored := s.partitions[statetable.Partition{Topic: topic.ID, Partition: id}]
	if stored.Suspect != nil {
		a.suspectUpTo, a.repairable = stored.Suspect.EndOffset, stored.Suspect.Repairable
	}
	if stored.Truncate != nil && stored.Truncate.Recopy != nil {
		a.emptyMs = stored.Truncate.Recopy.SinceMs
	} else if s.Mirrors[t.Mirror].ReversalOf == 0 && t.Round == 0 { // A reversal adopts topics that have records.
		a.emptyMs = t.SinceMs
	}
	if state := topic.Partition(id); state != nil {
		a.leader, a.epoch = state.Leader, state.LeaderEpoch
	}
	return a
}

func (s *Service) sourceOf(in *snapshot, name string) source.Config {
	m := in.Mirrors[name]
	return source.Config{
		Mirror: name, Bootstrap: m.Source, ClusterID: m.SourceClusterID, Credentials: mirrorstate.Credentials(in.image, name), Static: s.cfg.Static,
	}
}

func sameSource(a, b source.Config) bool {
	return a.ClusterID == b.ClusterID && slices.Equal(a.Bootstrap, b.Bootstrap) && maps.Equal(a.Credentials, b.Credentials)
}
