package mirrorstate

import (
	"slices"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// Controller is the part of the active controller that decisions about mirrors use. The methods that change a topic apply the validation and the
// guardrails of the equivalent client request. They return records, and change nothing if they fail.
type Controller interface {
	// CreateTopic uses the cluster's default if replicationFactor is 0.
	CreateTopic(name string, partitions int, replicationFactor int16, configs map[string]string) (kafka.TopicID, []record.Message, *errcode.Error)
	AddPartitions(topic string, total int) ([]record.Message, *errcode.Error)
	SetConfigs(topic string, configs map[string]string) ([]record.Message, *errcode.Error)
	// IsInternal reports whether brokers store their own state in the topic.
	IsInternal(topic string) bool
	// CheckSupport returns an error unless every node supports mirrors. action completes the sentence "Cannot ...".
	CheckSupport(action string) *errcode.Error
}

// Input is what a decision reads in addition to its request.
type Input struct {
	Image     *image.Image
	NowMs     int64
	ClusterID string
	// Principal becomes the principal of a new mirror.
	Principal  string
	Controller Controller
	// Cache may be nil.
	Cache *Cache
}

// Cache retains the decoded state between decisions. It never affects a result. The zero value is empty.
type Cache struct{ state State }

// Read returns the state of an image, and decodes only the entries that have changed since the last call. c may be nil.
func (c *Cache) Read(im *image.Image) State {
	if c == nil {
		c = new(Cache)
	}
	c.state, _ = Read(im, c.state)
	return c.state
}

// decision collects the records of one request about one mirror. They must be written atomically.
type decision struct {
	Input
	name    string
	records []record.Message
	// usage is nil until the decision adds a topic or partitions.
	usage *usage
}

// usage counts the topics that have entries, in any phase, and their partitions.
type usage struct{ topics, partitions int }

// member is a topic with its entry.
type member struct {
	*image.Topic
	entry mirror.Topic
}

func (d *decision) add(records ...record.Message) { d.records = append(d.records, records...) }

// definition returns the mirror's entry.
func (d *decision) definition() (mirror.Mirror, *errcode.Error) {
	m, ok := Mirrors.Get(d.Image, d.name)
	switch {
	case ok:
		return m, nil
	case Mirrors.Has(d.Image, d.name):
		return m, invalid("The stored entry of mirror %.80s is invalid. Fail over the mirror and delete it.", d.name)
	}
	return m, errcode.New(errcode.ResourceNotFound, "Mirror %.80q does not exist.", d.name)
}

// members returns the existing topics of the mirror, sorted by name.
func (d *decision) members() []member {
	var found []member
	for id, entry := range d.Cache.Read(d.Image).Topics {
		if topic := d.Image.Topic(id); topic != nil && entry.Mirror == d.name && isValid(entry) {
			found = append(found, member{topic, entry})
		}
	}
	slices.SortFunc(found, func(a, b member) int { return strings.Compare(a.Name, b.Name) })
	return found
}

func (d *decision) existingTopic(name string) (*image.Topic, *errcode.Error) {
	if topic := d.Image.TopicByName(name); topic != nil {
		return topic, nil
	}
	return nil, errcode.New(errcode.UnknownTopicOrPartition, "Topic %.249q does not exist in this cluster.", name)
}

// mirroringTopic returns a topic that this mirror fetches.
func (d *decision) mirroringTopic(name string) (member, *errcode.Error) {
	topic, err := d.existingTopic(name)
	if err != nil {
		return member{}, err
	}
	entry, found := topicEntry(d.Image, topic.ID)
	switch {
	case found && !isValid(entry):
		return member{}, invalid("The stored mirror entry of topic %s is invalid. Fail over the topic, or delete it.", name)
	case entry.Mirror != d.name:
		return member{}, d.notMember(name)
	case entry.Phase != mirror.Mirroring:
		return member{}, invalid("Topic %s is no longer mirrored: its phase is %s.", name, entry.Phase)
	}
	return member{topic, entry}, nil
}

func (d *decision) notMember(topic string) *errcode.Error {
	return invalid("Topic %s exists in this cluster, but does not belong to mirror %s.", topic, d.name)
}

// checkRoom verifies that the cluster's limits allow more mirror topics and partitions.
func (d *decision) checkRoom(more usage) *errcode.Error {
	if d.usage == nil {
		d.usage = new(usage)
		for id := range d.Cache.Read(d.Image).Topics {
			if topic := d.Image.Topic(id); topic != nil {
				d.occupy(usage{1, topic.PartitionCount()})
			}
		}
	}
	if more.topics > mirror.MaxTopics-d.usage.topics || more.partitions > mirror.MaxPartitions-d.usage.partitions {
		return errcode.New(errcode.PolicyViolation, "All mirrors together can have at most %d topics and %d partitions, including promoted topics. "+
			"Narrow the topic pattern, or delete a mirror that has been promoted.", mirror.MaxTopics, mirror.MaxPartitions)
	}
	return nil
}

// occupy counts what checkRoom has allowed.
func (d *decision) occupy(more usage) {
	d.usage.topics += more.topics
	d.usage.partitions += more.partitions
}

// checkNewMember makes the checks that apply to both a created and an adopted topic, and returns the topic's entry.
func (d *decision) checkNewMember(m mirror.Mirror, source mirror.SourceTopic) (mirror.Topic, *errcode.Error) {
	entry := mirror.Topic{Name: source.Name, Mirror: d.name, SourceID: source.ID, Phase: mirror.Mirroring, SinceMs: d.NowMs, Configs: source.Configs}
	switch {
	case m.Ended:
		return entry, invalid("Mirror %s has been promoted or failed over, and accepts no more topics. Create another mirror.", d.name)
	case d.Controller.IsInternal(source.Name):
		return entry, errcode.New(errcode.InvalidTopicException, "Topic %s is an internal topic, and cannot be mirrored.", source.Name)
	case len(source.Name) > kafka.MaxTopicName:
		return entry, errcode.New(errcode.InvalidTopicException, "The name of topic %.249q is too long.", source.Name)
	case source.Partitions < 1:
		return entry, errcode.New(errcode.InvalidPartitions, "Invalid partition count %d for source topic %.249q.", source.Partitions, source.Name)
	}
	if err := checkTopicEntrySize(entry); err != nil {
		return entry, err
	}
	return entry, d.Controller.CheckSupport("mirror a topic")
}

func checkTopicEntrySize(entry mirror.Topic) *errcode.Error {
	return checkEntrySize(Topics.Put(kafka.TopicID{}, entry), "The source topic's configs")
}

// startLeaderEpoch increments a partition's leader epoch, and returns the new epoch. A record that names the current leader has that effect, even if
// the partition has no leader.
func (d *decision) startLeaderEpoch(topic *image.Topic, id kafka.PartitionID) kafka.LeaderEpoch {
	p, r := topic.Partition(id), record.NewPartitionChangeRecord()
	r.TopicID, r.PartitionID, r.Leader = topic.ID, id, p.Leader
	d.add(record.Message{Record: r, Version: d.Image.MetadataVersion().PartitionVersion()})
	return p.LeaderEpoch + 1
}

// topicEntry returns a topic's entry, which is the zero value if it exists but cannot be decoded.
func topicEntry(im *image.Image, id kafka.TopicID) (entry mirror.Topic, found bool) {
	if entry, ok := Topics.Get(im, id); ok {
		return entry, true
	}
	return mirror.Topic{}, Topics.Has(im, id)
}

func isValid(entry mirror.Topic) bool {
	return entry.Mirror != "" && (entry.Phase == mirror.Mirroring || entry.Phase == mirror.Sealing || entry.Phase == mirror.Promoted)
}

// partitionEntry returns a partition's entry. An entry that cannot be decoded counts as absent, so the next change replaces it.
func partitionEntry(im *image.Image, key statetable.Partition) mirror.Partition {
	if entry, ok := Partitions.Get(im, key); ok {
		return entry
	}
	return mirror.Partition{}
}

// forgetPartitions returns the records that remove the entries of a topic's partitions.
func forgetPartitions(im *image.Image, topic *image.Topic) (records []record.Message) {
	for id := range topic.Partitions() {
		if key := (statetable.Partition{Topic: topic.ID, Partition: id}); Partitions.Has(im, key) {
			records = append(records, Partitions.Delete(key))
		}
	}
	return records
}
