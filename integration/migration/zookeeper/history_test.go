//go:build processes

package zookeeper

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	client "github.com/go-zookeeper/zk"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/migration/znode"
)

const (
	// movingTopic has reassignments from brokers 1 and 2 to brokers 2 and 3, which a throttle keeps in flight.
	movingTopic      = "moving"
	movingPartitions = 2
	// oldTopic has odd znodes and a log start offset above 0.
	oldTopic = "old.topic"
	// foreignZNode belongs to another program.
	foreignZNode = "/consumers/old-group"
)

// history is the generated state of a cluster that has been in use for years.
type history struct {
	generator
	c       *Cluster
	raw     *bareZooKeeper
	changes int32       // number of calls to change
	stable  description // what observe returned before the migration
}

// startWithHistory starts three brokers with non-default configs, and gives them generated entities, odd znodes and a reassignment in flight.
func startWithHistory(t *testing.T, seed uint64) *history {
	t.Helper()
	h := &history{generator: generator{t: t, random: rand.New(rand.NewPCG(seed, 2)), want: description{}, throughBroker: true}}
	g := &h.generator
	h.c = StartWith(t.Context(), t, 3, map[string]string{
		"offsets.topic.num.partitions": "5", "min.insync.replicas": "2", "auto.create.topics.enable": "false",
		"num.partitions": pick(g, "2", "5"), "default.replication.factor": pick(g, "2", "3"), "log.retention.hours": pick(g, "72", "2000"),
		"message.max.bytes": pick(g, "500000", "3000000"), "log.message.timestamp.type": pick(g, "CreateTime", "LogAppendTime"),
		"password.encoder.cipher.algorithm": []string{"AES/GCM/NoPadding", "AES/CBC/PKCS5Padding"}[seed%2],
		"log.cleaner.dedupe.buffer.size":    "8388608", // With the default, a reconfiguration of the cleaner can exhaust the small heap.
		"replica.fetch.max.bytes":           "8192",    // Any throttle lets one fetch through in each quota window.
	})
	h.c.Fill(t.Context(), t, 6)
	h.connect()
	h.topic(movingTopic, []int32{1, 2}, []int32{1, 2})
	h.topic(oldTopic, []int32{3, 1, 2}, []int32{2, 3, 1})
	h.produce()
	h.oddZNodes()
	h.want = describeEntities(h.send)
	h.oddACL()
	for _, side := range []string{"leader", "follower"} {
		h.mustConfigure(kmsg.ConfigResourceTypeBroker, "", side+".replication.throttled.rate", "1")
	}
	h.mustConfigure(kmsg.ConfigResourceTypeTopic, movingTopic, "leader.replication.throttled.replicas", "*")
	h.mustConfigure(kmsg.ConfigResourceTypeTopic, movingTopic, "follower.replication.throttled.replicas", "0:3,1:3")
	h.change(true)
	h.stable = h.observe()
	return h
}

// connect switches to a new client, because an old one may hold connections to brokers that have restarted.
func (h *history) connect() *kadm.Client {
	c := h.c.Client(h.t, kgo.MetadataMinAge(50*time.Millisecond))
	h.send = sender(h.t, c)
	return kadm.NewClient(c)
}

func (h *history) must(errs ...error) {
	h.t.Helper()
	if err := errors.Join(errs...); err != nil {
		h.t.Fatal(err)
	}
}

func (h *history) produce() {
	producer := h.c.Client(h.t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(8192),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	var records []*kgo.Record
	for i := range int32(800) {
		records = append(records, &kgo.Record{Topic: movingTopic, Partition: i % 2, Key: []byte(h.name()), Value: make([]byte, 5000)},
			&kgo.Record{Topic: oldTopic, Partition: i % 2, Value: []byte(h.name()), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte(h.name())}}})
	}
	h.must(producer.ProduceSync(h.t.Context(), records...).FirstErr())
	var start kadm.Offsets
	start.AddOffset(oldTopic, 0, 1+h.random.Int64N(300), -1)
	deleted, err := kadm.NewClient(producer).DeleteRecords(h.t.Context(), start)
	h.must(err, deleted.Error())
}

// oddZNodes writes what old releases, scripts and other programs leave in ZooKeeper.
func (h *history) oddZNodes() {
	t := h.t
	raw, _, err := client.Connect([]string{h.c.ZooKeeper.Address}, time.Minute, client.WithLogInfo(false))
	h.must(err)
	t.Cleanup(raw.Close)
	h.raw = &bareZooKeeper{connect: h.c.Connect, raw: raw}
	data, _, err := raw.Get("/kafka" + znode.TopicPath(oldTopic))
	h.must(err, raw.Delete("/kafka"+znode.TopicConfigPath(topicName(1)), -1))
	h.raw.set(t, znode.TopicPath(oldTopic), strings.Replace(string(data), `"adding_replicas":{}`, "\n  \"edited_by\": \"script\"", 1))
	h.raw.set(t, znode.TopicConfigPath(oldTopic),
		`{"config":{"message.downconversion.enable":"false","segment.bytes":"500000","retention.ms":" -1","vendor.tier":"gold"},"version":1}`)
	for path, config := range map[string]string{
		"/config/clients/loader": `"producer_byte_rate":"9223372036854775807","request_percentage":"5e1"`,
		"/config/clients/gone":   ``,
		"/config/ips/::1":        `"connection_creation_rate":"+0500"`,
		"/config/brokers/77":     `"log.cleaner.threads":"2"`,
	} {
		h.raw.create(t, path, `{"version":1,"config":{`+config+`}}`)
	}
	h.raw.create(t, "/kafka-acl/Group/emptied", `{"version":1,"acls":[]}`)
	h.raw.create(t, foreignZNode, "not JSON")
}

// oddACL writes an ACL twice and in unusual case, and notifies the brokers.
func (h *history) oddACL() {
	const entry = `{"principal":"User:old","permissionType":"DENY","operation":"read","host":"*"}`
	h.raw.create(h.t, "/kafka-acl/Topic/"+oldTopic, `{"version":1,"acls":[`+entry+","+entry+`]}`)
	_, err := h.raw.raw.Create("/kafka"+znode.ACLChangePrefix, []byte("Topic:"+oldTopic), client.FlagSequence, client.WorldACL(client.PermAll))
	h.must(err)
	h.want[aclItem(kmsg.CreateACLsRequestCreation{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, ResourceName: oldTopic, Principal: "User:old",
		Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeDeny,
	})] = ""
}

// change makes generated changes through the brokers, and the first two calls each start a reassignment.
// The argument specifies whether a broker is the controller.
func (h *history) change(zooKeeperController bool) {
	h.t.Helper()
	adm := h.connect()
	h.zooKeeperController = zooKeeperController
	for i := range 2 {
		topic := fmt.Sprint("generated-", h.changes, "-", i)
		h.topic(topic, []int32{2}) // The generated configs could keep a follower out of the ISR.
		h.topicConfigs(topic)
	}
	h.entities(20)
	if !zooKeeperController { // Kafka 3.9 rejects every change to a topic that has an unknown config.
		h.mustConfigure(kmsg.ConfigResourceTypeTopic, oldTopic, "segment.jitter.ms", "1")
	}
	h.mustConfigure(kmsg.ConfigResourceTypeBroker, "2", "log.cleaner.backoff.ms", fmt.Sprint(20_000+h.changes))
	h.mustConfigure(kmsg.ConfigResourceTypeBroker, fmt.Sprint(2+h.changes%2), "listener.name.plaintext.ssl.key.password", h.name())
	h.checkEntities()
	if h.changes++; h.changes > movingPartitions {
		return
	}
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign(movingTopic, h.changes-1, []int32{2, 3})
	moved, err := adm.AlterPartitionAssignments(h.t.Context(), move)
	h.must(err, moved.Error())
}

func (h *history) checkEntities() {
	h.t.Helper()
	awaitDescription(h.t, h.want, func() description { return describeEntities(h.send) })
}

// observe returns what no step of the test changes: records, offsets, topic IDs, assignments, and the effective configs of broker 1 and the topics.
func (h *history) observe() description {
	ctx, adm, d := h.t.Context(), h.connect(), description{}
	topics, err := adm.ListTopics(ctx, movingTopic, oldTopic, topicName(0), topicName(1), topicName(2))
	h.must(err, topics.Error())
	topics.EachPartition(func(p kadm.PartitionDetail) {
		if d["ID of "+p.Topic] = topics[p.Topic].ID.String(); p.Topic != movingTopic {
			d[fmt.Sprint("replicas of ", p.Topic, "-", p.Partition)] = fmt.Sprint(p.Replicas)
		}
	})
	ofTopics, err := adm.DescribeTopicConfigs(ctx, movingTopic, topicName(0), topicName(1))
	h.must(err)
	ofBroker, err := adm.DescribeBrokerConfigs(ctx, 1)
	h.must(err)
	for _, r := range slices.Concat(ofTopics, ofBroker) {
		h.must(r.Err)
		for _, c := range r.Configs {
			d[fmt.Sprintf("%s of %s", c.Key, r.Name)] = c.MaybeValue()
		}
	}
	for _, name := range []string{
		"zookeeper.metadata.migration.enable", "controller.quorum.voters", "controller.listener.names", "listener.security.protocol.map",
	} {
		delete(d, name+" of 1") // The plan names these changes.
	}
	committed, err := adm.FetchOffsets(ctx, "g1")
	h.must(err, committed.Error())
	committed.Each(func(o kadm.OffsetResponse) {
		d[fmt.Sprint("offset of g1 in ", o.Topic, "-", o.Partition)] = fmt.Sprint(o.At)
	})
	data, _, err := h.raw.raw.Get("/kafka" + foreignZNode)
	h.must(err)
	d[foreignZNode] = string(data)
	maps.Copy(d, h.records(topics.Names()))
	return d
}

// records returns the end offset of each partition, and a digest of its records with their offsets.
func (h *history) records(topics []string) description {
	ctx, cancel := context.WithTimeout(h.t.Context(), timeout)
	defer cancel()
	consumer := h.c.Client(h.t, kgo.ConsumeTopics(topics...))
	defer consumer.Close()
	ends, err := kadm.NewClient(consumer).ListEndOffsets(ctx, topics...)
	h.must(err, ends.Error())
	d, unread := description{}, 0
	ends.Each(func(o kadm.ListedOffset) {
		if d[fmt.Sprint("end offset of ", o.Topic, "-", o.Partition)] = fmt.Sprint(o.Offset); o.Offset > 0 {
			unread++
		}
	})
	for unread > 0 {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			item := fmt.Sprint("records of ", r.Topic, "-", r.Partition)
			d[item] = fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s %d %d %x %x %q", d[item], r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers)))
			if r.Offset+1 == ends[r.Topic][r.Partition].Offset {
				unread--
			}
		})
		h.must(ctx.Err())
	}
	return d
}

// check compares the cluster with its history, once all brokers are in ZooKeeper mode again. The reassignments must still be in flight.
func (h *history) check() {
	h.t.Helper()
	ctx, adm := h.t.Context(), h.connect()
	h.checkEntities()
	checkUnchanged(h.t, h.stable, h.observe())
	moving, err := adm.ListPartitionReassignments(ctx, kadm.TopicsSet{movingTopic: {0: {}, 1: {}}})
	h.must(err)
	for p := range min(h.changes, movingPartitions) {
		if r := moving[movingTopic][p]; fmt.Sprint(r.Replicas, r.AddingReplicas, r.RemovingReplicas) != "[2 3 1] [3] [1]" {
			h.t.Errorf("the reassignment of partition %d is %+v", p, r)
		}
	}
}

// completeReassignments removes the throttle, and checks that the reassignments complete with the same records.
func (h *history) completeReassignments() {
	h.t.Helper()
	ctx, adm := h.t.Context(), h.connect()
	for _, side := range []string{"leader", "follower"} {
		h.mustConfigure(kmsg.ConfigResourceTypeTopic, movingTopic, side+".replication.throttled.replicas", "")
	}
	waitUntil(h.t, "the reassignments to complete", func() bool {
		topics, err := adm.ListTopics(ctx, movingTopic)
		done := err == nil
		for p := range min(h.changes, movingPartitions) {
			done = done && slices.Equal(topics[movingTopic].Partitions[p].Replicas, []int32{2, 3})
		}
		return done
	})
	checkUnchanged(h.t, h.records([]string{movingTopic}), h.stable)
}
