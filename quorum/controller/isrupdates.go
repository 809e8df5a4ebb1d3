package controller

import (
	"iter"
	"slices"
	"strconv"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// partitionPass collects the partition changes of one decision. Later steps of the decision see the changes made by earlier steps. If a broker fails
// in two ways at the same time (it is fenced and loses a directory), the resulting partition state therefore reflects both failures.
type partitionPass struct {
	img      *image.Image
	settings *Settings
	faults   Faults
	rules    partitionRules
	records  []record.Message
	changed  map[PartitionKey]*image.Partition // allocated on first use
	// lossRecords counts the records that concern the table of losses, and wallMs is the time of such a loss.
	lossRecords int
	wallMs      int64
	// recover lists the partitions that remain leaderless and could get a leader through unclean recovery. It may contain duplicates.
	recover []PartitionKey
	// singleVisit is true if no partition is visited twice, so that changes need not be stored in changed. This matters because a failed broker may host
	// a very large number of partitions.
	singleVisit bool
	topic       topicRules // rules of the most recently visited topic
	// dead is the broker that is being fenced because it is proven to have crashed, or kafka.NoLeader if there is none. The presumed function reports
	// whether a broker was fenced for that reason earlier (see uncleanDeferred).
	dead     kafka.BrokerID
	presumed func(kafka.BrokerID) bool
	// reportsLogs caches which brokers support log-based recovery.
	reportsLogs map[kafka.BrokerID]bool
}

// PartitionKey identifies a partition.
type PartitionKey struct {
	Topic     kafka.TopicID
	Partition kafka.PartitionID
}

// topicRules holds the effective configs of a topic that affect elections.
type topicRules struct {
	topic    *image.Topic
	minISR   int // min.insync.replicas, at most the replication factor
	unclean  bool
	recovery recoveryStrategy
}

func newPartitionPass(in Input) *partitionPass {
	p := &partitionPass{img: in.Image, settings: in.Settings, faults: in.Faults, rules: rulesOf(in.Image), dead: kafka.NoLeader, wallMs: in.WallMs()}
	if (in.Settings.FenceOnDeath || p.rules.migratingZk) && in.Sessions != nil {
		p.presumed = func(id kafka.BrokerID) bool {
			return in.Sessions.presumedDead(id, in.NowMs)
		}
	}
	return p
}

// decision returns the result of the pass.
func (p *partitionPass) decision() Decision { return Decision{Records: p.records, Recover: p.recover} }

// isrUpdate identifies the broker whose state changes. A field is kafka.NoLeader if it does not apply.
type isrUpdate struct {
	// remove leaves every ISR and cannot be elected, because it is being fenced, is shutting down, or has lost the directory that holds the partitions.
	remove kafka.BrokerID
	// add can be elected even though the image still shows it as fenced.
	add kafka.BrokerID
	// unclean has restarted after an unclean shutdown. It may have lost records that it acknowledged, so it leaves the ISR and the ELR.
	unclean kafka.BrokerID
}

// noUpdate changes no broker's state.
var noUpdate = isrUpdate{kafka.NoLeader, kafka.NoLeader, kafka.NoLeader}

func removing(id kafka.BrokerID) isrUpdate { return isrUpdate{id, kafka.NoLeader, kafka.NoLeader} }
func adding(id kafka.BrokerID) isrUpdate   { return isrUpdate{kafka.NoLeader, id, kafka.NoLeader} }
func uncleanShutdown(id kafka.BrokerID) isrUpdate {
	return isrUpdate{kafka.NoLeader, kafka.NoLeader, id}
}

// update removes a broker from ISRs or makes it electable, and elects leaders as needed (ReplicationControlManager.generateLeaderAndIsrUpdates). It
// visits the partitions of broker for which affected returns true. If broker is kafka.NoLeader, it considers the partitions of all brokers.
func (p *partitionPass) update(u isrUpdate, broker kafka.BrokerID, affected func(*image.Partition) bool) {
	for ref, base := range partitionsOf(p.img, broker) {
		if part := p.current(ref, base); affected(part) {
			p.updateOne(u, ref, part)
		}
	}
}

func (p *partitionPass) updateOne(u isrUpdate, ref partitionRef, part *image.Partition) {
	c := p.changeAs(u, ref, part)
	p.allowUnclean(c)
	p.apply(ref, c)
}

// allowUnclean applies unclean.leader.election.enable to a partition whose logs are not compared.
func (p *partitionPass) allowUnclean(c *partitionChange) {
	if p.topic.unclean && !c.recovers() {
		c.election = electUnclean
	}
}

// partitionRef refers to a partition in an image.
type partitionRef struct {
	topic *image.Topic
	id    kafka.PartitionID
}

func (r partitionRef) key() PartitionKey { return PartitionKey{r.topic.ID, r.id} }

// partitionsOf iterates over the partitions that have a replica on broker, or over all partitions if broker is kafka.NoLeader. There is no index from
// brokers to partitions yet, so it scans the whole image. That takes about 100 ms for a million partitions and happens only when a broker's state
// changes.
func partitionsOf(img *image.Image, broker kafka.BrokerID) iter.Seq2[partitionRef, *image.Partition] {
	return func(yield func(partitionRef, *image.Partition) bool) {
		for t := range img.Topics() {
			for id, part := range t.Partitions() {
				if broker != kafka.NoLeader && !slices.Contains(part.Replicas, broker) {
					continue
				}
				if !yield(partitionRef{t, id}, part) {
					return
				}
			}
		}
	}
}

// current returns the partition with this decision's changes applied.
func (p *partitionPass) current(ref partitionRef, base *image.Partition) *image.Partition {
	if part, ok := p.changed[ref.key()]; ok {
		return part
	}
	return base
}

// change starts a partition change that uses the topic's election rules and accepts as leaders only brokers that are active in the image.
func (p *partitionPass) change(ref partitionRef, part *image.Partition) *partitionChange {
	return p.changeAs(noUpdate, ref, part)
}

func (p *partitionPass) changeAs(u isrUpdate, ref partitionRef, part *image.Partition) *partitionChange {
	p.loadTopicRules(ref.topic, part)
	c := newPartitionChange(ref.topic.ID, ref.id, part, p.rules)
	c.minISR = p.topic.minISR
	c.mayLead = p.leaderAcceptor(part, u)
	c.cleanOnly = p.uncleanDeferred(part)
	c.strategy, c.protective = p.strategyFor(part), p.topic.recovery != recoveryOff
	c.uncleanShutdown, c.mayEmptyISR = u.unclean, u.unclean != kafka.NoLeader && c.recovers()
	if slices.Contains(part.ISR, u.remove) || slices.Contains(part.ISR, u.unclean) {
		c.isr = without(part.ISR, []kafka.BrokerID{u.remove, u.unclean})
	}
	return c
}

// apply appends the record for a change, if one is needed.
func (p *partitionPass) apply(ref partitionRef, c *partitionChange) *record.PartitionChangeRecord {
	r := c.record()
	if r != nil {
		if r.Leader >= 0 && leaderless(c.old) || c.choseUnclean {
			p.recordElection(ref, c)
		}
		p.records = append(p.records, record.Message{Record: r, Version: p.rules.mv.PartitionVersion()})
		p.storeChange(ref, c.old, r)
	}
	p.collect(ref, c, r)
	return r
}

func (p *partitionPass) storeChange(ref partitionRef, old *image.Partition, r *record.PartitionChangeRecord) {
	if p.singleVisit {
		return
	}
	if p.changed == nil {
		p.changed = map[PartitionKey]*image.Partition{}
	}
	p.changed[ref.key()] = changed(old, r)
}

// leaderAcceptor returns a predicate for the replicas of a partition that can be elected: the broker must be active and the replica's directory must
// be online (LeaderAcceptor).
func (p *partitionPass) leaderAcceptor(part *image.Partition, u isrUpdate) func(kafka.BrokerID) bool {
	return func(id kafka.BrokerID) bool {
		b := p.img.Broker(id)
		if b == nil || id == u.remove || id == u.unclean || b.InControlledShutdown || b.Fenced && id != u.add {
			return false
		}
		return b.HasDirectory(part.Directory(id))
	}
}

// loadTopicRules loads the rules of topic t into p.topic.
func (p *partitionPass) loadTopicRules(t *image.Topic, part *image.Partition) {
	if p.topic.topic == t {
		return
	}
	factor := len(part.Replicas)
	if first := t.Partition(0); first != nil {
		factor = len(first.Replicas)
	}
	p.topic = topicRules{
		topic:    t,
		minISR:   min(minInSyncReplicas(p.img, p.settings, t.Name), factor),
		unclean:  uncleanElection(p.img, p.settings, t.Name),
		recovery: recoveryStrategyOf(p.img, p.settings, t.Name),
	}
}

// minInSyncReplicas returns the effective min.insync.replicas of a topic, or 1 if the value is not a number.
func minInSyncReplicas(img *image.Image, s *Settings, topic string) int {
	value, ok := electionConfig(img, s, topic, "min.insync.replicas")
	if !ok {
		return 1
	}
	n, err := strconv.Atoi(strings.TrimSpace(value))
	if err != nil {
		return 1
	}
	return n
}

// uncleanElection returns the effective unclean.leader.election.enable of a topic.
func uncleanElection(img *image.Image, s *Settings, topic string) bool {
	value, _ := electionConfig(img, s, topic, "unclean.leader.election.enable")
	return strings.EqualFold(strings.TrimSpace(value), "true")
}

// electionConfig resolves a topic config that has the same name as its broker config, as the controller sees it
// (KafkaConfigSchema.resolveEffectiveTopicConfig). The order of precedence is the topic's value, the controller's own dynamic value, the cluster-wide
// default, and the controller's properties file.
func electionConfig(img *image.Image, s *Settings, topic, key string) (string, bool) {
	for _, r := range []image.Resource{
		{Type: image.ResourceTopic, Name: topic},
		{Type: image.ResourceBroker, Name: strconv.Itoa(int(s.NodeID))},
		{Type: image.ResourceBroker},
	} {
		if value, ok := img.ConfigValue(r, key); ok {
			return value, true
		}
	}
	value, ok := s.Static[key]
	return value, ok
}
