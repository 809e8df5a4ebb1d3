//go:build linux

package brokers

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/history"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/loss"
)

// The topics. Each has one partition.
const (
	plain     = "plain"
	compacted = "compacted"
	expiring  = "expiring"
	// unread has no consumer, so only a scrub finds its corruption.
	unread = "unread"
	// moving has two replicas, and is reassigned.
	moving = "moving"
	// doomed is deleted and created again.
	doomed = "doomed"
)

var topicNames = []string{plain, compacted, expiring, unread, moving, doomed}

const (
	segmentAge    = 8 * time.Second
	retention     = 30 * time.Second
	tombstoneLife = 10 * time.Second
)

// topic is one incarnation of a topic, with its clients.
type topic struct {
	name        string
	id          kafka.TopicID
	history     *history.Partition
	stopClients func()
}

func (t *topic) compacted() bool { return t.name == compacted }

// leader returns the leader in the committed metadata.
func (w *world) leader(t *topic) kafka.BrokerID { return w.image().Partition(t.id, 0).Leader }

// replicas returns the machines to which a topic is assigned.
func (w *world) replicas(t *topic) []*machine {
	assigned := w.image().Partition(t.id, 0).Replicas
	return slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return !slices.Contains(assigned, m.id) })
}

// ask sends an operator's request to the controller.
func ask[R kmsg.Response](w *world, req kmsg.Request) R {
	resp, err := send[R](context.Background(), w.operator, controllerID, req)
	w.must(err)
	return resp
}

// create creates a topic and starts its clients.
func (w *world) create(name string) {
	policy := history.Policy{Retention: history.Forever}
	configs := map[string]any{"min.insync.replicas": 2, "segment.ms": segmentAge.Milliseconds(), "retention.ms": -1}
	var replicas []int32
	for _, i := range w.random.Perm(len(w.machines)) {
		replicas = append(replicas, int32(w.machines[i].id))
	}
	switch name {
	case compacted:
		policy.Tombstones = tombstoneLife
		configs["cleanup.policy"] = "compact"
		configs["delete.retention.ms"] = tombstoneLife.Milliseconds()
		configs["min.cleanable.dirty.ratio"] = 0.1
	case expiring:
		policy.Retention.Ms = retention.Milliseconds()
		configs["retention.ms"] = retention.Milliseconds()
	case moving:
		replicas = replicas[:2]
	}
	spec := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	spec.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}
	for key, value := range configs {
		spec.Configs = append(spec.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(fmt.Sprint(value))})
	}
	w.trace("create %s on %v", name, replicas)
	created := ask[*kmsg.CreateTopicsResponse](w, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{spec}, TimeoutMillis: 1000}).Topics[0]
	w.must(errcode.Code(created.ErrorCode).Err())
	model := w.model.NewTopic(name, policy)
	model.Grow(1)
	w.topics[name] = &topic{name: name, id: created.TopicID, history: model.Partitions()[0]}
	w.startClients(w.topics[name])
}

func (w *world) startClients(t *topic) {
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	seed := w.random.Uint64()
	clients.Go(func() { w.produce(ctx, t, rand.New(rand.NewPCG(seed, 0))) })
	if t.name != unread {
		clients.Go(func() { w.consume(ctx, t, rand.New(rand.NewPCG(seed, 1))) })
	}
	t.stopClients = func() {
		cancel()
		clients.Wait()
	}
}

// recreate replaces a topic with an empty one of the same name.
func (w *world) recreate(t *topic) {
	t.stopClients()
	w.trace("delete %s", t.name)
	req := &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: t.id}}, TimeoutMillis: 1000}
	w.must(errcode.Code(ask[*kmsg.DeleteTopicsResponse](w, req).Topics[0].ErrorCode).Err())
	w.create(t.name)
}

func (w *world) reassign(t *topic, to []int32) {
	w.trace("reassign %s to %v", t.name, to)
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{
		{Topic: t.name, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: to}}},
	}
	resp := ask[*kmsg.AlterPartitionAssignmentsResponse](w, req)
	w.must(errcode.Code(resp.ErrorCode).Err())
	w.must(errcode.Code(resp.Topics[0].Partitions[0].ErrorCode).Err())
}

// alterLosses accepts or clears losses.
func (w *world) alterLosses(action string, entries []loss.Loss) {
	w.trace("%s %+v", action, entries)
	document, err := json.Marshal(loss.Change{Losses: entries})
	w.must(err)
	w.must(errcode.Code(ask[*protocol.DocumentResponse](w, protocol.NewDocumentRequest(protocol.KeyAlterLosses, action, document)).ErrorCode).Err())
}
