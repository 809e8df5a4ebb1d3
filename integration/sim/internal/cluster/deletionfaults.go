package cluster

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/storage/sidecar"
	"kvorum/integration/sim/internal/fault"
	"kvorum/integration/sim/internal/network"
	"kvorum/integration/sim/internal/removals"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/retentionhold"
	"kvorum/protocol"
)

// deletionConfigs returns the configs with which a topic is created in a run with deletions. Nothing expires at first.
func (w *World) deletionConfigs(topic string) (configs []kmsg.CreateTopicsRequestTopicConfig) {
	policy := "delete"
	if topic == changingTopic && !w.Plan.Deletion.Fork {
		policy = "compact"
	}
	for pair := range slices.Chunk([]string{"cleanup.policy", policy, "retention.ms", "-1", "retention.bytes", "-1",
		"delete.retention.ms", fmt.Sprint(removals.DeleteRetentionMs), "min.cleanable.dirty.ratio", "0.01"}, 2) {
		configs = append(configs, kmsg.CreateTopicsRequestTopicConfig{Name: pair[0], Value: &pair[1]})
	}
	return configs
}

// injectDeletionFault starts a fault or an operator's request that bears on the removal of records.
func (w *World) injectDeletionFault(b *Broker, f fault.Fault) (end func()) {
	faulty, name := w.Brokers[w.Plan.Deletion.Faulty], DataPartitions()[f.B%len(DataPartitions())]
	pick := func(values ...string) string { return values[f.A%len(values)] }
	switch f.Kind {
	case fault.ChangeRetention:
		w.Event("retention changed")
		w.alterTopic(name.Topic, "retention.ms", pick("-1", "1500", "-1", "4000", "8000"), "retention.bytes", pick("-1", "-1", "4000", "12000"))
	case fault.ChangePolicy:
		w.Event("cleanup policy changed")
		w.alterTopic(name.Topic, "cleanup.policy", pick("delete", "compact", "compact,delete"))
	case fault.DeleteRecords:
		return w.deleteRecords(name, f)
	case fault.OutdateConfig:
		w.outdateConfig(b, name.Topic, f)
	case fault.RunOutOfSpace:
		w.outdateConfig(faulty, name.Topic, f)
		faulty.nearlyFull++
		w.After(outdatedSteps+f.Lasts, func() { faulty.nearlyFull-- })
	case fault.SkewClock:
		by := int64(10 * 60_000 * (1 - 2*(f.B%2)))
		w.jump(faulty, by)
		w.After(3*f.Lasts, func() { w.jump(faulty, -by) })
	case fault.DamageStart:
		return w.down(faulty, func() {
			faulty.kill()
			faulty.damageStart(name, f.A)
		})
	case fault.StayAway:
		w.stayAway(b, f)
	case fault.ShortenDefaults:
		w.Event("default retention shortened on a broker")
		w.alterTopic(name.Topic, "cleanup.policy", "delete", "retention.ms", unset, "retention.bytes", "-1")
		faulty.shortenDefaults(+1)
		w.After(outdatedSteps+f.Lasts, func() { faulty.shortenDefaults(-1) })
	case fault.HoldRetention:
		w.alterHolds(protocol.RetentionHoldsChange{HoldAll: true}, func() {
			w.Event("retention suspended")
			w.alterTopic(name.Topic, "cleanup.policy", pick("delete", "compact"), "retention.ms", "1500")
		})
		w.After(outdatedSteps+f.Lasts, w.releaseHolds)
	}
	return nil
}

// shortenDefaults changes the number of faults that give the broker a default retention of its own.
func (b *Broker) shortenDefaults(by int) {
	b.shorterDefaults += by
	b.w.Tracef("broker %d has the default retention %v", b.ID, b.defaults())
	for _, p := range b.Replicas {
		if b.Up && b.published > 0 && p.Log.TopicConfirmed() {
			p.configure(p.source)
		}
	}
}

// defaults returns the broker's own configs. Unless a fault shortens them, they retain everything.
func (b *Broker) defaults() map[string]string {
	if b.shorterDefaults > 0 {
		return map[string]string{"log.retention.ms": "1500"}
	}
	return map[string]string{"log.retention.ms": "-1"}
}

// alterHolds sends AlterRetentionHolds to the active controller, and calls done if the request succeeds.
func (w *World) alterHolds(change protocol.RetentionHoldsChange, done func()) {
	c := w.activeController()
	if c == nil {
		return
	}
	w.Tracef("operator: alter the retention holds: %+v", change)
	document, err := json.Marshal(change)
	must(err)
	w.callController(network.Client, c, protocol.NewDocumentRequest(protocol.KeyAlterRetentionHolds, change.Subject(), document), func(r kmsg.Response) {
		if resp, ok := r.(*protocol.DocumentResponse); ok && resp.ErrorCode == 0 {
			done()
		}
	})
}

// releaseHolds resumes the retention and compaction of the held topics.
func (w *World) releaseHolds() {
	var held []protocol.NamedTopic
	for t := range retentionhold.Topics(w.Latest(), "") {
		held = append(held, protocol.NamedTopic{Name: t.Name, ID: t.ID})
	}
	if len(held) > 0 {
		w.alterHolds(protocol.RetentionHoldsChange{Release: held}, func() { w.Event("retention resumed") })
	}
}

// unset is the value with which alterTopic removes a config.
const unset = ""

// alterTopic asks the active controller to set configs, which are given as names and values.
func (w *World) alterTopic(topic string, configs ...string) {
	c := w.activeController()
	if c == nil {
		return
	}
	w.Tracef("operator: alter %s: %v", topic, configs)
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}
	for pair := range slices.Chunk(configs, 2) {
		change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: pair[0], Value: &pair[1]}
		if pair[1] == unset {
			change.Op, change.Value = kmsg.IncrementalAlterConfigOpDelete, nil
		}
		r.Configs = append(r.Configs, change)
	}
	w.callController(network.Client, c, &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}},
		func(kmsg.Response) {})
}

// outdatedSteps is the least time for which a broker keeps an outdated config. It is long enough for records to expire under that config.
const outdatedSteps = 5000

// outdateConfig gives a topic a config that removes records. It then pauses a broker or cuts it off from the controllers, and makes the topic retain
// everything.
func (w *World) outdateConfig(b *Broker, topic string, f fault.Fault) {
	w.alterTopic(topic, "cleanup.policy", []string{"delete", "compact,delete"}[f.B/4%2], "retention.ms", "1500")
	w.After(1000, func() {
		if w.Healing {
			return
		}
		w.Event("config outdated on a broker")
		var end func()
		if f.B/8%2 == 0 && f.Kind == fault.OutdateConfig {
			end = w.pause(&b.paused, b.Up, "broker", b.Node())
		} else {
			end = w.BlockControllers(b)
		}
		w.After(outdatedSteps+f.Lasts, together(end))
		w.alterTopic(topic, "cleanup.policy", "delete", "retention.ms", "-1", "retention.bytes", "-1")
	})
}

// awaySteps is the least length of a long absence. It outlasts the session, replica.lag.time.max.ms, delete.retention.ms and the wait of a purge together.
const awaySteps = 14_000

// stayAway kills, pauses or isolates a broker for longer than every timeout. Only one broker is away at a time, so that the others can commit records.
func (w *World) stayAway(b *Broker, f fault.Fault) {
	if w.deletions.away {
		return
	}
	var end func()
	switch f.B % 3 {
	case 0:
		end = w.down(b, b.kill)
	case 1:
		end = w.pause(&b.paused, b.Up, "broker", b.Node())
	default:
		end = w.isolate(b.Node())
	}
	w.deletions.away = true
	w.Event("broker away for long")
	w.After(awaySteps+f.Lasts, together(end, func() { w.deletions.away = false }))
}

// deleteRecords sends DeleteRecords to the leader that a broker names. It sometimes kills the leader before a follower has learned of the request.
func (w *World) deleteRecords(name kafka.TopicPartition, f fault.Fault) (end func()) {
	id, _ := w.Brokers[f.A%len(w.Brokers)].LeaderOf(name)
	if id == kafka.NoLeader {
		return nil
	}
	b := w.Brokers[id]
	p := b.Replica(name)
	if !b.Running() || p == nil || p.Leader == nil || !p.Log.Config().Delete {
		return nil
	}
	if p.deleteRecords(max(0, p.Log.HighWatermark()-kafka.Offset(f.A/4%4*5))); f.B/4%2 == 0 {
		return w.down(b, b.kill)
	}
	return nil
}

// deleteRecords executes a DeleteRecords request on a leader.
func (p *Replica) deleteRecords(to kafka.Offset) {
	w, b := p.w, p.Broker
	w.Tracef("operator: delete the records of %s below offset %d on broker %d", p.Name, to, b.ID)
	w.Event("records deleted on request")
	w.deletions.Requested(p.Name, kafka.EpochOffset{Epoch: p.Epoch, Offset: to})
	_, err := p.Log.Deletions().DeleteRecordsTo(to)
	must(err)
	b.requested[p.Name] = max(b.requested[p.Name], to)
	p.audit()
}

// damageStart raises a partition's entry in the log start offset checkpoint of a stopped broker. It sometimes has the log imported too, as after a
// visit by Apache Kafka, so that the checkpoint applies.
func (b *Broker) damageStart(name kafka.TopicPartition, n int) {
	c, ok := b.checkpoints[name]
	if !ok || !b.has(name) || c.highWatermark <= c.start {
		return
	}
	c.start += 1 + kafka.Offset(n/2)%(c.highWatermark-c.start)
	b.checkpoints[name] = c
	b.excuse(name, c.start)
	b.w.Tracef("the log start offset checkpoint of %s on broker %d is damaged to %d", name, b.ID, c.start)
	b.w.Event("log start offset damaged")
	if n%2 == 0 {
		return
	}
	dir := "/" + name.String()
	must(sidecar.Dir{FS: b.fs, Path: dir}.RemoveDurably(sidecar.Manifest.Name))
	delete(b.requested, name)
}
