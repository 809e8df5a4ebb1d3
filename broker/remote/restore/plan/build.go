package plan

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/core"
	"kvorum/internal/balance"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
)

// jump is the distance by which the new cluster's leader epochs start above the highest known epoch, and the number of blocks by which its producer IDs
// start above the last known block. It covers the elections and allocations after the last backup.
const jump = 1 << 20

// The defaults of Apache Kafka for the catalog topic, which apply if the metadata backup is older than that topic.
const (
	catalogPartitions = 50
	catalogReplicas   = 3
)

// Survey is what the bucket holds of the source cluster.
type Survey struct {
	Source Cluster
	// MetadataName, Metadata and Image are the latest intact metadata backup. Image has no secrets, and WithSecrets is true if they can be decrypted.
	MetadataName string
	Metadata     *format.Metadata
	Image        *image.Image
	WithSecrets  bool
	// Positions holds the latest report of each partition.
	Positions map[format.Key]format.Position
	// Unusable holds the leader epoch and the end offset of each generation that is incomplete, as far as they are known.
	Unusable map[format.Key][]format.Position
	// Generations holds the latest complete backup of each partition that is or was compacted.
	Generations map[format.Key]*format.Generation
	// Tiered holds the result of [Survey.Partition] for each partition that has segment objects. The segments of a whole cluster may not fit in memory,
	// so they are read and decided partition by partition. SegmentEpoch is their highest leader epoch.
	Tiered       map[format.Key]Partition
	SegmentEpoch kafka.LeaderEpoch
	// The remaining fields are copied to the plan.
	Prefixes, UnknownTopics, Skipped []string
}

// Build returns the plan for restoring a source cluster as target.
func Build(s *Survey, target Target) (*Plan, error) {
	p := &Plan{
		Source: s.Source, Target: target, Metadata: s.MetadataName, MetadataAtMs: s.Metadata.AtMs, LastBackupMs: s.Metadata.AtMs, WithSecrets: s.WithSecrets,
		Prefixes: s.Prefixes, UnknownTopics: s.UnknownTopics, Skipped: s.Skipped, PausedMirrors: mirrorstate.Running(s.Image),
	}
	if !s.WithSecrets {
		p.Missing, p.Decryptable = s.Metadata.SecretNames, len(s.Metadata.Secrets) > 0
	}
	if err := format.ValidateBrokers(target.Brokers); err != nil {
		return nil, err
	}
	highest := s.highestEpoch()
	if highest > math.MaxInt32-2*jump {
		return nil, fmt.Errorf("leader epoch %d in the backup is too close to the maximum epoch", highest)
	}
	p.LeaderEpoch = highest + jump
	for _, at := range s.Positions {
		if s.Image.Partition(at.TopicID, at.Partition) != nil {
			p.LastBackupMs = max(p.LastBackupMs, at.AtMs)
		} else if at.AtMs >= s.Metadata.AtMs { // An earlier report is of a topic that has been deleted.
			p.UnknownOffsets += int64(at.End - at.Start)
		}
	}
	placer := placer{brokers: target.Brokers, source: s.Image, load: map[kafka.BrokerID]int{}}
	for old := range s.Image.TopicsByName("") {
		t := Topic{Name: old.Name, ID: old.ID, Origin: OriginOf(s.Image, s.Metadata, old.Name)}
		for id, state := range old.Partitions() {
			part, decided := s.Tiered[format.Key{TopicID: old.ID, Partition: id}]
			if !decided {
				part = s.Partition(t.Origin, t.Partition(int(id)), History{})
			}
			part.Replicas = placer.place(slices.DeleteFunc(slices.Clone(state.Replicas), func(b kafka.BrokerID) bool { return slices.Contains(state.Removing, b) }))
			t.Partitions = append(t.Partitions, part)
		}
		if slices.ContainsFunc(t.Partitions, func(p Partition) bool { return p.Generation != nil }) &&
			!slices.ContainsFunc(t.Partitions, func(p Partition) bool { return p.Tip != nil }) {
			t.Origin = FromBackup
		}
		p.Topics = append(p.Topics, t)
	}
	if s.Image.TopicByName(kafka.RemoteMetadataTopic) == nil && len(s.Tiered) > 0 {
		p.addCatalog(&placer)
	}
	return p, p.Validate()
}

// OriginOf returns the source of a topic's records according to its config.
func OriginOf(im *image.Image, m *format.Metadata, topic string) Origin {
	resource := image.Resource{Type: image.ResourceTopic, Name: topic}
	policy, overridden := im.ConfigValue(resource, "cleanup.policy")
	if !overridden {
		policy = m.Defaults["log.cleanup.policy"]
	}
	tiered, _ := im.ConfigValue(resource, kafka.TieringConfig)
	switch {
	case topic == kafka.RemoteMetadataTopic:
		return FromManifests
	case format.HasGenerations(topic, strings.Contains(policy, "compact")):
		return FromBackup
	case kafka.EnablesTiering(tiered) && !kafka.InternalTopic(topic):
		return FromSegments
	}
	return FromNothing
}

func (s *Survey) highestEpoch() (highest kafka.LeaderEpoch) {
	for t := range s.Image.Topics() {
		for _, p := range t.Partitions() {
			highest = max(highest, p.LeaderEpoch)
		}
	}
	for _, p := range s.Positions {
		highest = max(highest, p.Epoch)
	}
	for _, g := range s.Generations {
		highest = max(highest, g.Epoch)
	}
	return max(highest, s.SegmentEpoch)
}

// Partition returns the plan for one partition, without its replicas. Of the survey, it reads only Positions, Unusable and Generations.
func (s *Survey) Partition(origin Origin, id core.Partition, history History) Partition {
	key := format.Key{TopicID: id.TopicID, Partition: id.Partition}
	p, reported := Partition{RecoveryPoint: RecoveryPoint{TimeMs: -1}}, s.Positions[key] // reported is zero if no leader has reported the partition.
	if origin == FromManifests || id.Topic == kafka.TransactionsTopic {
		return p
	}
	epoch := reported.Epoch
	if origin == FromSegments {
		p, epoch = history.restore(id, reported.Start), max(epoch, history.Tip.LastEpoch())
	}
	// A topic that is no longer compacted keeps its backup until the remote segments have the same records.
	if g := s.Generations[key]; g != nil {
		rest := g
		// The share coordinator deletes a snapshot after it has written a later one, which the generation may lack.
		if id.Topic != kafka.ShareStateTopic {
			rest = from(g, reported)
		}
		better := rest.End > p.End || rest.End == p.End && rest.End-rest.Start > p.offsets()
		if origin == FromBackup || better && len(rest.Chunks) > 0 && !history.replaces(g) {
			point := RecoveryPoint{Start: rest.Start, End: rest.End, TimeMs: g.AtMs, OpenTransactions: g.OpenTransactions}
			p, epoch = Partition{RecoveryPoint: point, Generation: rest}, max(epoch, g.Epoch)
		}
	}
	end := reported.End
	for _, u := range slices.Concat(s.Unusable[key], history.Unusable) {
		if u.Epoch >= epoch { // An unclean election may have truncated the records of an earlier leader.
			end = max(end, u.End)
		}
	}
	p.LostOffsets += int64(max(0, end-max(p.End, reported.Start)))
	if reported.AtMs > 0 && p.Tip != nil { // The first segments are missing, unless retention deleted them after the report.
		p.LostOffsets += int64(p.Start - reported.Start)
	}
	if reported.AtMs > 0 && end <= p.End && (origin != FromNothing || p.Generation != nil) {
		p.TimeMs = max(p.TimeMs, reported.AtMs) // The partition had no later record at the time of the report.
	}
	return p
}

// offsets returns the number of restored offsets.
func (r RecoveryPoint) offsets() kafka.Offset {
	n := r.End - r.Start
	for _, h := range r.Holes {
		n -= h.End - h.Start
	}
	return n
}

// from returns a generation without the records that were deleted after it was written.
func from(g *format.Generation, reported format.Position) *format.Generation {
	rest := *g
	if reported.Epoch >= g.Epoch && reported.Start > g.Start {
		rest.Start, rest.End = reported.Start, max(g.End, reported.Start)
		rest.Chunks = slices.DeleteFunc(slices.Clone(g.Chunks), func(c format.Chunk) bool { return c.End <= reported.Start })
	}
	return &rest
}

// addCatalog adds the catalog topic. Its ID is derived from the new cluster's ID, so that every node computes the same one.
func (p *Plan) addCatalog(placer *placer) {
	sum := sha256.Sum256([]byte(kafka.RemoteMetadataTopic + p.Target.ID))
	t := Topic{Name: kafka.RemoteMetadataTopic, ID: kafka.TopicID(sum[:16]), Origin: FromManifests}
	t.ID[0] &= 0x7f // Apache Kafka avoids IDs whose text starts with a hyphen.
	for range catalogPartitions {
		replicas := placer.place(slices.Repeat([]kafka.BrokerID{kafka.NoLeader}, catalogReplicas))
		t.Partitions = append(t.Partitions, Partition{RecoveryPoint: RecoveryPoint{TimeMs: -1}, Replicas: replicas})
	}
	p.Topics = append(p.Topics, t)
	slices.SortFunc(p.Topics, func(a, b Topic) int { return strings.Compare(a.Name, b.Name) })
}

// placer assigns replicas to the new brokers.
type placer struct {
	brokers []kafka.BrokerID
	source  *image.Image
	// load counts the replicas of each broker, and leads counts the first replicas that were replaced.
	load  map[kafka.BrokerID]int
	leads int
}

// rackOf returns the rack that a broker ID had in the source cluster. The new brokers have not registered yet, so their real racks are unknown.
func (p *placer) rackOf(id kafka.BrokerID) string {
	if b := p.source.Broker(id); b != nil && b.Rack != nil {
		return *b.Rack
	}
	return ""
}

// place retains the replicas on brokers whose IDs exist in the new cluster, which preserves a rack-aware assignment. It replaces the others with the
// least loaded brokers of the racks with the fewest replicas. The replication factor is reduced if there are too few brokers.
func (p *placer) place(old []kafka.BrokerID) []kafka.BrokerID {
	var placed []kafka.BrokerID
	free := map[kafka.BrokerID]bool{}
	for _, b := range p.brokers {
		free[b] = true
	}
	for _, b := range old {
		if free[b] {
			placed = append(placed, b)
			delete(free, b)
		}
	}
	rotate := len(placed) == 0
	for len(placed) < max(1, len(old)) && len(free) > 0 {
		b := slices.MinFunc(slices.Sorted(maps.Keys(free)), func(a, b kafka.BrokerID) int {
			return cmp.Or(balance.RackPeers(placed, a, p.rackOf)-balance.RackPeers(placed, b, p.rackOf), p.load[a]-p.load[b])
		})
		placed = append(placed, b)
		delete(free, b)
	}
	for _, b := range placed {
		p.load[b]++
	}
	if rotate { // The lowest ID would otherwise be the preferred leader of every partition.
		first := p.leads % len(placed)
		placed = slices.Concat(placed[first:], placed[:first])
		p.leads++
	}
	return placed
}
