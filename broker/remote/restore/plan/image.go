package plan

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"kvorum/broker/remote/backup/format"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/retentionhold"
)

// BrokerEpoch is the epoch with which the new brokers are registered in the restored metadata. Their directories record a clean shutdown in this epoch,
// so the controller trusts their logs when they register.
const BrokerEpoch kafka.BrokerEpoch = 1

// DeleteInherited is the config with which the operator confirms that the source cluster is gone.
const DeleteInherited = "kvorum.remote.storage.delete.inherited"

// acceptIncomplete is the config with which the operator accepts the loss of catalog records.
const acceptIncomplete = "kvorum.remote.metadata.accept.incomplete"

// producerBlock is the number of producer IDs that a broker allocates at a time.
const producerBlock = 1000

// builtInDefaults holds the values of [format.Metadata.Defaults] on a broker that configures none of them.
var builtInDefaults = map[string]string{"log.cleanup.policy": "delete", "log.retention.ms": "604800000", "log.retention.bytes": "-1"}

// validTopicName reports whether a name is legal, and therefore safe as part of a path.
func validTopicName(name string) bool {
	const legal = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"
	return name != "" && name != "." && name != ".." && name != "__cluster_metadata" && len(name) <= kafka.MaxTopicName && strings.Trim(name, legal) == ""
}

// Fold returns the image of the records in a metadata backup.
func Fold(records format.Records) (*image.Image, error) {
	d := image.NewSnapshotDelta()
	for m, err := range records.All() {
		if err == nil {
			err = d.Replay(m.Record)
		}
		if err != nil {
			return nil, err
		}
	}
	im := d.Apply(image.Empty().At())
	if v := im.MetadataVersion(); v < image.MinMetadataVersion || v > image.MaxMetadataVersion {
		return nil, fmt.Errorf("this release does not support metadata.version %s", v)
	}
	for t := range im.Topics() {
		next := kafka.PartitionID(0)
		for id := range t.Partitions() {
			if id != next {
				return nil, fmt.Errorf("topic %.250q has no partition %d", t.Name, next)
			}
			next++
		}
	}
	return im, nil
}

// Image returns the metadata with which the new cluster starts. secrets holds the decrypted secrets of the backup, if the plan restores them. users
// holds the credentials that the new cluster was formatted with, which replace restored credentials of the same user.
func (p *Plan) Image(m *format.Metadata, secrets format.Records, users []*record.UserScramCredentialRecord) (*image.Image, error) {
	old, err := Fold(slices.Concat(m.Records, secrets))
	if err != nil {
		return nil, err
	}
	if err := p.matches(old); err != nil {
		return nil, err
	}
	next := old.ProducerIDs().Next
	if next < 0 || next > math.MaxInt64/2 {
		return nil, fmt.Errorf("the next producer ID in the metadata backup, %d, is invalid", next)
	}
	ids := record.NewProducerIDsRecord()
	ids.BrokerID, ids.BrokerEpoch, ids.NextProducerID = -1, kafka.NoBrokerEpoch, next+jump*producerBlock
	records := slices.Concat(slices.Collect(retained(old, users)), p.brokers(), p.topics(old), defaults(old, m), []record.Record{ids})
	records = append(records, p.defaultReplication(old)...)
	records = append(records, format.RestoredRecord(p.Source.ID))
	for _, u := range users {
		records = append(records, u)
	}
	d := image.NewSnapshotDelta()
	for _, r := range records {
		if err := d.Replay(r); err != nil {
			return nil, err
		}
	}
	im := d.Apply(image.Position{Offset: kafka.Offset(BrokerEpoch), Epoch: 1, TimestampMs: p.LastBackupMs})
	return retentionhold.WithAllHeld(im, retentionhold.ClusterRestore)
}

// matches returns an error unless the plan has exactly the topics of the image, and optionally the catalog topic.
func (p *Plan) matches(im *image.Image) error {
	found := 0
	for _, t := range p.Topics {
		old := im.TopicByName(t.Name)
		switch {
		case old == nil && t.Name == kafka.RemoteMetadataTopic:
		case old == nil || old.ID != t.ID || old.PartitionCount() != len(t.Partitions):
			return fmt.Errorf("topic %s in the plan does not match the metadata backup", t.Name)
		default:
			found++
		}
	}
	if found != im.TopicCount() {
		return errors.New("the plan lacks topics of the metadata backup")
	}
	return nil
}

// retained yields the records that the new cluster takes over. They are unchanged, except that mirrors are paused.
func retained(old *image.Image, users []*record.UserScramCredentialRecord) iter.Seq[record.Record] {
	return func(yield func(record.Record) bool) {
		for m := range old.Records(0) {
			keep := false
			switch r := m.Record.(type) {
			case *record.FeatureLevelRecord, *record.ClientQuotaRecord, *record.AccessControlEntryRecord, *record.DelegationTokenRecord:
				keep = true
			case *record.UserScramCredentialRecord:
				keep = !slices.ContainsFunc(users, func(u *record.UserScramCredentialRecord) bool { return u.Name == r.Name })
			case *record.ConfigRecord:
				// The confirmations referred to an earlier source or catalog, and the throttles to reassignments that the restore does not continue.
				obsolete := r.Name == DeleteInherited || r.Name == acceptIncomplete || strings.HasSuffix(r.Name, ".replication.throttled.replicas")
				isConfig := image.ResourceType(r.ResourceType) != image.ResourceController // Otherwise the name can be that of a guardrail.
				m.Record = mirrorstate.Restored(old, r)
				// The new cluster draws its own history ID, so that no broker of the source follows it.
				keep = (!isConfig || !obsolete) && !balancerstate.IsTransient(r) && !historyid.IsEntry(r) && m.Record != nil
			}
			if keep && !yield(m.Record) {
				return
			}
		}
	}
}

// brokers registers the new brokers as fenced. Each replaces its registration when it starts.
func (p *Plan) brokers() (records []record.Record) {
	for _, id := range p.Target.Brokers {
		r := record.NewRegisterBrokerRecord()
		r.BrokerID, r.BrokerEpoch, r.Fenced, r.Features = id, BrokerEpoch, true, image.SupportedFeatures()
		records = append(records, r)
	}
	return records
}

// topics returns the topics in the state that a clean shutdown leaves: without a leader, and with one replica in the ISR. That replica is the preferred
// one, so leadership is balanced from the start. The others have the same records, and join the ISR with their first fetch.
func (p *Plan) topics(old *image.Image) (records []record.Record) {
	for _, t := range p.Topics {
		records = append(records, &record.TopicRecord{Name: t.Name, TopicID: t.ID})
		for id, part := range t.Partitions {
			records = append(records, &record.PartitionRecord{
				TopicID: t.ID, PartitionID: kafka.PartitionID(id), Replicas: part.Replicas, ISR: part.Replicas[:1], Leader: kafka.NoLeader, LeaderEpoch: p.LeaderEpoch,
			})
		}
		if old.TopicByName(t.Name) == nil { // The restore creates the catalog topic.
			records = append(records, config(image.ResourceTopic, t.Name, "cleanup.policy", "delete"), config(image.ResourceTopic, t.Name, "retention.ms", "-1"),
				config(image.ResourceTopic, t.Name, "retention.bytes", "-1"), config(image.ResourceTopic, t.Name, "remote.storage.enable", "false"))
		}
	}
	return records
}

// defaults returns the source's default retention and cleanup policy as cluster-wide configs, if they differ from the built-in defaults. New nodes that
// lack those lines of the old server.properties would otherwise delete restored records.
func defaults(old *image.Image, m *format.Metadata) (records []record.Record) {
	for _, name := range slices.Sorted(maps.Keys(builtInDefaults)) {
		_, dynamic := old.ConfigValue(image.Resource{Type: image.ResourceBroker}, name)
		if value, known := m.Defaults[name]; known && !dynamic && value != builtInDefaults[name] {
			records = append(records, config(image.ResourceBroker, "", name, value))
		}
	}
	return records
}

func config(kind image.ResourceType, resource, name, value string) record.Record {
	return &record.ConfigRecord{ResourceType: int8(kind), ResourceName: resource, Name: name, Value: &value}
}
