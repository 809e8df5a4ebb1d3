package mirrorstate

import (
	"reflect"
	"slices"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// Alter decides a change that ReadChange has accepted. The change applies completely or not at all, so its records must be written atomically.
func Alter(in Input, c mirror.Change) ([]record.Message, *errcode.Error) {
	d := &decision{Input: in, name: c.Mirror}
	if err := d.alter(c); err != nil {
		return nil, err
	}
	return d.records, nil
}

func (d *decision) alter(c mirror.Change) *errcode.Error {
	if c.Action == mirror.Create {
		return d.create(c)
	}
	m, err := d.definition()
	// A mirror whose entry is invalid can still be ended and deleted, which is how an operator removes the entry.
	if exists := Mirrors.Has(d.Image, d.name); exists && c.Action == mirror.Delete {
		return d.delete()
	} else if exists && err != nil && c.Action == mirror.Failover {
		m, err = mirror.Mirror{}, nil
	}
	if err != nil {
		return err
	}
	switch c.Action {
	case mirror.Update:
		return d.update(m, c)
	case mirror.Adopt:
		return d.adopt(m, c.Sources)
	case mirror.Join:
		return d.join(m, c)
	case mirror.Pause:
		return d.pause(m, c.Topics)
	case mirror.Resume:
		return d.resume(m, c)
	}
	if c.Checked != nil && len(c.Topics) == 0 {
		if err := d.rejectUnchecked(distinct(c.Checked)); err != nil {
			return err
		}
	}
	return d.seal(m, c.Topics, c.Action == mirror.Failover)
}

// rejectUnchecked fails if the mirror has gained a topic since the client's checks. Sealing that topic would lose the records that it has not fetched yet.
func (d *decision) rejectUnchecked(checked []string) *errcode.Error {
	for _, t := range d.members() {
		if _, found := slices.BinarySearch(checked, t.Name); !found && t.entry.Phase == mirror.Mirroring {
			return errcode.New(errcode.InvalidUpdateVersion, "Cannot promote mirror %s, because topic %s was added after the checks. Repeat the promotion.",
				d.name, t.Name)
		}
	}
	return nil
}

func (d *decision) create(c mirror.Change) *errcode.Error {
	if err := CheckName(d.name); err != nil {
		return err
	}
	switch stored := d.Image.Config(Mirrors.Resource()); {
	case Mirrors.Has(d.Image, d.name):
		return errcode.New(errcode.DuplicateResource, "Mirror %s already exists.", d.name)
	case stored != nil && stored.Len() >= mirror.MaxMirrors:
		return errcode.New(errcode.PolicyViolation, "Cannot create mirror %s: the cluster has reached the limit of %d mirrors. Delete a mirror first.",
			d.name, mirror.MaxMirrors)
	case c.Settings == nil:
		return invalid("Cannot create mirror %s: the request has no settings.", d.name)
	}
	if err := checkClusterID(c.SourceClusterID, d.ClusterID); err != nil {
		return err
	}
	m := mirror.Mirror{
		Settings: *c.Settings, SourceClusterID: c.SourceClusterID, Paused: c.Paused, Unstarted: c.Paused, Principal: d.Principal, CreatedMs: d.NowMs,
		ReversalOf: c.ReversalOf,
	}
	if err := d.storeSettings(m); err != nil {
		return err
	}
	if err := d.replaceCredentials(c.Credentials); err != nil {
		return err
	}
	return d.Controller.CheckSupport("create a mirror")
}

func (d *decision) update(m mirror.Mirror, c mirror.Change) *errcode.Error {
	switch {
	case c.Settings == nil && c.Credentials == nil:
		return invalid("Cannot update mirror %s: the request has neither settings nor client properties.", d.name)
	case c.SourceClusterID != "" && c.SourceClusterID != m.SourceClusterID:
		return invalid("Cannot update mirror %s: its source has cluster ID %q, not %.255q. Create another mirror for another cluster.",
			d.name, m.SourceClusterID, c.SourceClusterID)
	case c.Credentials == nil && !slices.Equal(c.Settings.Source, m.Source):
		return invalid("Cannot change the source address of mirror %s without its client properties, because brokers would send the stored credentials "+
			"to the new address. Specify the client properties again.", d.name)
	}
	if c.Settings != nil && !reflect.DeepEqual(*c.Settings, m.Settings) {
		if c.Settings.Topics != m.Topics {
			m.Only = nil
		}
		m.Settings = *c.Settings
		if err := d.storeSettings(m); err != nil {
			return err
		}
	}
	if c.Credentials == nil {
		return nil
	}
	return d.replaceCredentials(c.Credentials)
}

func (d *decision) storeSettings(m mirror.Mirror) *errcode.Error {
	if err := CheckSettings(m.Settings); err != nil {
		return err
	}
	brokers := 0
	for range d.Image.Brokers() {
		brokers++
	}
	if int(m.ReplicationFactor) > brokers {
		return errcode.New(errcode.InvalidReplicationFactor, "The replication factor %d is larger than the number of registered brokers, %d.",
			m.ReplicationFactor, brokers)
	}
	entry := Mirrors.Put(d.name, m)
	d.add(entry)
	return checkEntrySize(entry, "The mirror's addresses and patterns")
}

func (d *decision) adopt(m mirror.Mirror, sources []mirror.SourceTopic) *errcode.Error {
	if len(sources) == 0 {
		return invalid("Cannot adopt topics into mirror %s: the request lists no topics.", d.name)
	}
	for _, source := range sources {
		if err := d.adoptTopic(m, source, false); err != nil {
			return err
		}
	}
	return nil
}

// adoptTopic makes an existing topic a mirror topic. The new leader epoch makes each leader start again, and separates the records that clients wrote
// from the records that are mirrored.
func (d *decision) adoptTopic(m mirror.Mirror, source mirror.SourceTopic, join bool) *errcode.Error {
	topic, err := d.existingTopic(source.Name)
	if err != nil {
		return err
	}
	old, found := topicEntry(d.Image, topic.ID)
	switch {
	case old.Mirror == d.name && old.Phase == mirror.Mirroring && old.SourceID == source.ID:
		return nil
	case isValid(old) && old.Phase != mirror.Promoted:
		return invalid("Cannot adopt topic %s: it belongs to mirror %s, and its phase is %s. Promote or fail over the topic first.",
			topic.Name, old.Mirror, old.Phase)
	}
	entry, err := d.checkNewMember(m, source)
	if err != nil {
		return err
	}
	if source.Partitions < topic.PartitionCount() {
		return errcode.New(errcode.InvalidPartitions, "Cannot adopt topic %s: it has %d partitions, but the source topic has only %d. "+
			"Add partitions at the source first.", topic.Name, topic.PartitionCount(), source.Partitions)
	}
	if more := (usage{1, topic.PartitionCount()}); !found {
		if err := d.checkRoom(more); err != nil {
			return err
		}
		d.occupy(more)
	}
	configs, err := d.Controller.SetConfigs(topic.Name, source.Set)
	if err != nil {
		return err
	}
	if join {
		entry.Round, entry.Paused, entry.Unstarted = source.Round, true, true
	}
	d.add(configs...)
	d.add(Topics.Put(topic.ID, entry))
	d.add(forgetPartitions(d.Image, topic)...)
	for id := range topic.Partitions() {
		d.startLeaderEpoch(topic, id)
	}
	return nil
}

func (d *decision) pause(m mirror.Mirror, names []string) *errcode.Error {
	if len(names) == 0 && !m.Paused {
		m.Paused = true
		d.add(Mirrors.Put(d.name, m))
	}
	for _, name := range distinct(names) {
		t, err := d.mirroringTopic(name)
		if err != nil {
			return err
		}
		if !t.entry.Paused {
			t.entry.Paused = true
			d.add(Topics.Put(t.ID, t.entry))
		}
	}
	return nil
}

func distinct(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

func (d *decision) resume(m mirror.Mirror, c mirror.Change) *errcode.Error {
	var topics []member
	switch {
	case len(c.Topics) == 0:
		// A topic that has joined a running mirror is resumed only by name, because its reversal must truncate it first.
		topics = slices.DeleteFunc(d.members(), func(t member) bool { return t.entry.Phase != mirror.Mirroring || t.entry.Unstarted && !m.Unstarted })
	case m.Paused:
		return invalid("Cannot resume single topics, because mirror %s is paused as a whole. Resume the mirror.", d.name)
	}
	for _, name := range distinct(c.Topics) {
		t, err := d.mirroringTopic(name)
		if err != nil {
			return err
		}
		topics = append(topics, t)
	}
	if m.Paused {
		m.Paused, m.Unstarted = false, false
		d.add(Mirrors.Put(d.name, m))
	}
	resumed := make(map[string]*image.Topic, len(topics))
	for _, t := range topics {
		t.entry.Paused, t.entry.Unstarted = false, false
		t.entry.Attempt++
		d.add(Topics.Put(t.ID, t.entry))
		resumed[t.Name] = t.Topic
	}
	return d.storeInstructions(resumed, c)
}

// storeInstructions stores the truncations, the accepted gaps and the accepted keys of a resume.
func (d *decision) storeInstructions(resumed map[string]*image.Topic, c mirror.Change) *errcode.Error {
	listed := make(map[statetable.Partition]bool)
	for i, p := range slices.Concat(c.Truncate, c.AcceptGaps, c.AcceptKeys) {
		topic := resumed[p.Topic]
		switch {
		case topic == nil:
			return invalid("Cannot skip or truncate records of topic %.249q, because it is not among the resumed topics of mirror %s.", p.Topic, d.name)
		case topic.Partition(p.Partition) == nil:
			return errcode.New(errcode.UnknownTopicOrPartition, "Topic %s has no partition %d.", p.Topic, p.Partition)
		case p.Offset < 0:
			return invalid("Invalid offset %d for partition %s-%d.", p.Offset, p.Topic, p.Partition)
		}
		key := statetable.Partition{Topic: topic.ID, Partition: p.Partition}
		if listed[key] {
			return invalid("Partition %s-%d is listed more than once.", p.Topic, p.Partition)
		}
		listed[key] = true
		entry := partitionEntry(d.Image, key)
		switch {
		case i >= len(c.Truncate)+len(c.AcceptGaps):
			if entry.Suspect != nil && entry.Suspect.EndOffset != p.Offset {
				return invalid("Partition %s-%d may have missed further tombstones in the meantime. Verify it again.", p.Topic, p.Partition)
			}
			entry.Suspect = nil
		case i >= len(c.Truncate):
			entry.AcceptGapAt = &p.Offset
		case p.LeaderEpoch != nil && entry.Truncate != nil && *p.LeaderEpoch < entry.Truncate.LeaderEpoch:
			continue // The partition has been truncated since the operator saw the divergence.
		case p.Recopy && isTiered(d.Image, topic.Name):
			return invalid("Cannot copy partition %s-%d again, because records in tiered storage cannot be set aside. Fail the topic over and delete it, "+
				"and the mirror then creates it again.", p.Topic, p.Partition)
		default:
			entry = truncated(entry, p, d.startLeaderEpoch(topic, p.Partition), d.NowMs)
		}
		d.add(Partitions.Put(key, entry))
	}
	return nil
}

// seal starts the sealing of the named topics, or ends the mirror. A failover also takes over a named topic whose entry is invalid, because such a topic
// must forget its producers before it can accept writes.
func (d *decision) seal(m mirror.Mirror, names []string, failover bool) *errcode.Error {
	var topics []member
	if len(names) == 0 {
		topics = d.members()
		if !m.Ended {
			m.Ended = true
			d.add(Mirrors.Put(d.name, m))
		}
	}
	for _, name := range distinct(names) {
		topic, err := d.existingTopic(name)
		if err != nil {
			return err
		}
		entry, found := topicEntry(d.Image, topic.ID)
		if found && failover && !isValid(entry) {
			entry = mirror.Topic{Name: name, Mirror: d.name, Phase: mirror.Mirroring}
			d.add(forgetPartitions(d.Image, topic)...)
		}
		if entry.Mirror != d.name {
			return d.notMember(name)
		}
		topics = append(topics, member{topic, entry})
	}
	for _, t := range topics {
		if t.entry.Phase == mirror.Mirroring {
			if !failover && hasSuspect(d.Image, t.Topic) {
				return invalid("Cannot promote topic %s, because it may have other keys than its source: %s.", t.Name, mirror.StateSuspect.Remedy(d.name, t.Name))
			}
			t.entry.Phase, t.entry.SinceMs, t.entry.Failover, t.entry.Paused, t.entry.ResetProducers = mirror.Sealing, d.NowMs, failover, false, true
			if !failover { // The applications have moved, and the ACLs are now theirs.
				t.entry.ACLs = nil
			}
			d.add(Topics.Put(t.ID, t.entry))
		}
	}
	return nil
}

func (d *decision) delete() *errcode.Error {
	for _, t := range d.members() {
		switch t.entry.Phase {
		case mirror.Mirroring:
			return invalid("Cannot delete mirror %s, because topic %s is still being mirrored. Promote or fail over the mirror first.", d.name, t.Name)
		case mirror.Sealing:
			return invalid("Cannot delete mirror %s, because the promotion of topic %s has not completed. Every partition needs a leader to complete it.",
				d.name, t.Name)
		}
		d.add(forget(d.Image, t.Topic)...)
	}
	d.storeCredentials(nil)
	d.add(Mirrors.Delete(d.name))
	d.forgetGroups()
	d.removeOrphans()
	return nil
}

// removeOrphans removes the entries whose keys name no topic. A controller of an earlier release leaves such entries when it deletes a topic.
func (d *decision) removeOrphans() {
	resources := []image.Resource{Topics.Resource(), Partitions.Resource()}
	if resets := d.Image.Config(Resets.Resource()); resets != nil && resets.Len() > maxResets {
		resources = append(resources, Resets.Resource())
	}
	for _, resource := range resources {
		stored := d.Image.Config(resource)
		if stored == nil {
			continue
		}
		for _, key := range stored.Keys() {
			topic, _, _ := strings.Cut(key, ":")
			if id, err := kafka.ParseUUID(topic); err != nil || d.Image.Topic(id) == nil {
				d.add(statetable.ConfigRecord(resource, key, ""))
			}
		}
	}
}
