//go:build linux

// Package workload runs the clients of the torture test, and reports what they send and receive to the model.
package workload

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/history"
	"kvorum/integration/torture/age"
	"kvorum/integration/torture/site"
	"kvorum/internal/kafka"
)

// Workload is a set of clients with checks of its own.
type Workload interface {
	// Run works until the context ends, through all faults.
	Run(ctx context.Context)
	// Audit is called after each round, while the clusters are healthy and Run continues. It reports violations to the timeline.
	Audit(ctx context.Context)
}

const (
	// segmentAge is the segment.ms of all topics. It is a fraction of every retention, so that deletion and compaction proceed in many steps.
	segmentAge = 8 * time.Second
	// LocalRetention is the local.retention.ms of tiered topics.
	LocalRetention = 20 * time.Second
)

// Spec describes a topic.
type Spec struct {
	Name       string
	Partitions int
	// Retention is the initial one. A compacted topic with a limit has both cleanup policies.
	Retention         history.Retention
	Compacted, Tiered bool
	// Disposable topics can be deleted. They take no part in transactions, whose outcome a deletion would leave to the operator.
	Disposable bool
}

// Deletes reports whether the cleanup policy includes delete.
func (s Spec) Deletes() bool { return !s.Compacted || s.Retention != history.Forever }

// Configs returns the configs with which the topic is created.
func (s Spec) Configs() map[string]*string {
	number := func(n int64) *string { return new(fmt.Sprint(n)) }
	configs := map[string]*string{
		"segment.ms": number(segmentAge.Milliseconds()), "segment.jitter.ms": number(segmentAge.Milliseconds() / 8),
		"retention.ms": number(s.Retention.Ms), "retention.bytes": number(s.Retention.Bytes),
	}
	switch {
	case s.Tiered:
		configs["remote.storage.enable"], configs["local.retention.ms"] = new("true"), number(LocalRetention.Milliseconds())
	case s.Compacted && s.Deletes():
		configs["cleanup.policy"] = new("compact,delete")
	case s.Compacted:
		configs["cleanup.policy"] = new("compact")
	}
	if s.bulk() {
		maps.Copy(configs, bulkConfigs())
	}
	return configs
}

// Topic is a topic with an idempotent producer and a consumer.
type Topic struct {
	Spec
	ID      kafka.TopicID
	Cluster *site.Cluster
	Model   *history.Topic
	// Changing is held by the one step that alters, trims or deletes the topic.
	Changing sync.Mutex
	// RequestsInFlight is true if a request for the topic may still arrive, and would affect a new topic with its name. Changing guards it.
	RequestsInFlight bool

	keys        keyWindow
	bulkRecords atomic.Int64
	stopClients func()
}

// Topics holds the topics of one cluster whose records the oracle checks. It is safe for concurrent use.
type Topics struct {
	Cluster *site.Cluster
	Model   *history.Model

	mu     sync.Mutex
	seeds  *rand.Rand
	topics []*Topic
}

// NewTopics returns an empty set.
func NewTopics(c *site.Cluster, seed uint64) *Topics {
	return &Topics{Cluster: c, Model: history.NewModel(c.Site.Timeline.Fail), seeds: rand.New(rand.NewPCG(seed, 1))}
}

// NewRand returns a source for one goroutine.
func (ts *Topics) NewRand() *rand.Rand {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return rand.New(rand.NewPCG(ts.seeds.Uint64(), 0))
}

// Create creates a topic and adds it. If it fails, the topic may still come into existence.
func (ts *Topics) Create(ctx context.Context, spec Spec) (*Topic, error) {
	client := ts.Cluster.NewClient(kgo.RequestRetries(0)) // A second copy of the request could create the topic again after its deletion.
	defer client.Close()
	created, err := kadm.NewClient(client).CreateTopic(ctx, int32(spec.Partitions), -1, spec.Configs(), spec.Name)
	if err != nil {
		return nil, fmt.Errorf("create topic %s: %w", spec.Name, err)
	}
	ts.Cluster.Site.Timeline.Note(ts.Cluster.Name, "has the new topic %v %+v", kafka.TopicID(created.ID), spec)
	policy := history.Policy{Retention: spec.Retention}
	if spec.Compacted {
		policy.Tombstones = age.Day
	}
	if spec.bulk() {
		policy.Tombstones = bulkTombstones
	}
	t := &Topic{Spec: spec, ID: kafka.TopicID(created.ID), Cluster: ts.Cluster, Model: ts.Model.NewTopic(spec.Name, policy)}
	t.Model.Grow(spec.Partitions)
	ts.Add(t)
	return t, nil
}

// Add starts the clients of a topic.
func (ts *Topics) Add(t *Topic) {
	t.stopClients = site.Background(ts.Cluster.Site.T.Context(), Sessions(ts.NewRand(), t.produce), Sessions(ts.NewRand(), t.consume))
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.topics = append(ts.topics, t)
}

// Remove stops the clients of a topic, and excludes it from audits.
func (ts *Topics) Remove(t *Topic) {
	ts.mu.Lock()
	ts.topics = slices.DeleteFunc(ts.topics, func(other *Topic) bool { return other == t })
	ts.mu.Unlock()
	t.stopClients()
}

// All returns the topics.
func (ts *Topics) All() []*Topic { return ts.Where(func(*Topic) bool { return true }) }

// Where returns the topics that meet a condition.
func (ts *Topics) Where(condition func(*Topic) bool) []*Topic {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(ts.topics), func(t *Topic) bool { return !condition(t) })
}

// Close removes all topics.
func (ts *Topics) Close() {
	for _, t := range ts.All() {
		ts.Remove(t)
	}
}

// Trim deletes the records of a partition before an offset.
func (t *Topic) Trim(ctx context.Context, p *history.Partition, before history.Offset) site.Result {
	p.Trimming(before)
	result := t.Cluster.Run(ctx, "topic trim %s --partitions %d --offset %d --yes", t.Name, p.Index, before)
	if result.Status == 0 {
		p.Trimmed(before)
	}
	return result
}
