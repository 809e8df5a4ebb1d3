package broker

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group"
	sharecoord "kvorum/broker/coordinator/share"
	"kvorum/broker/coordinator/txn"
	"kvorum/broker/handler"
	"kvorum/broker/metadata"
	"kvorum/config"
	"kvorum/internal/bounded/fair"
	"kvorum/listener"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/replication"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

const (
	// maxCreating limits the number of topics that are auto-created concurrently. A client that requests a topic beyond its share is told that the
	// topic does not exist.
	maxCreating = 1024
	// createTimeout limits the duration of an auto-creation, whichever request waits for it.
	createTimeout = 30 * time.Second
	// visibleTimeout limits the wait for a created topic to reach this broker. The topic never appears if it is deleted again immediately.
	visibleTimeout = time.Second
	// deleteCooldown is how long the name of a deleted topic is excluded from auto-creation. Without it, a client that has not yet seen the deletion
	// would recreate the topic immediately.
	deleteCooldown = time.Second
	// maxCooldowns limits the number of names in cooldown. Topics deleted beyond the limit get no cooldown.
	maxCooldowns = 10_000
)

// autoCreate creates topics on first use (AutoTopicCreationManager). It does not send a second request for a topic whose creation is in progress.
//
// A creation outlives the request that caused it. A client waits only briefly, and a slow controller would otherwise never create the topic.
type autoCreate struct {
	controllers topicControllers
	node        *config.Node
	wait        func(context.Context, func(*image.Image) bool) error
	logger      *slog.Logger
	// queue never blocks, because each creation in it has at least one of the topics in creating.
	queue chan *creation

	mu       sync.Mutex
	creating map[string]*creation
	shares   fair.Ledger[string] // the topics in creating
	// cooldowns maps the names of recently deleted topics to their deletion time.
	cooldowns map[string]time.Time
}

// topicControllers sends CreateTopics requests to the active controller.
type topicControllers interface {
	handler.Controllers
	Do(context.Context, kmsg.Request) (kmsg.Response, error)
}

// creation is one CreateTopics request.
type creation struct {
	topics []kmsg.CreateTopicsRequestTopic
	by     *listener.Request // nil if the broker creates the topics for itself
	done   chan struct{}
	failed func(topic, reason string) // called for each topic that was not created, before done is closed
}

func newAutoCreate(controllers topicControllers, node *config.Node, visible *metadata.Visible, logger *slog.Logger) *autoCreate {
	return &autoCreate{
		controllers: controllers, node: node, wait: visible.Wait, logger: logger,
		queue: make(chan *creation, fair.MaxOvercommit*maxCreating), creating: map[string]*creation{}, cooldowns: map[string]time.Time{},
	}
}

// run sends the queued requests until ctx is canceled.
func (a *autoCreate) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case c := <-a.queue:
			running.Go(func() { a.create(ctx, c) })
		case <-ctx.Done():
			return
		}
	}
}

// deleted starts the cooldown of each topic that c deletes.
func (a *autoCreate) deleted(c *image.Changes, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for t := range c.Topics() {
		if t.Old == nil || t.New != nil || len(a.cooldowns) >= maxCooldowns {
			continue
		}
		a.cooldowns[t.Old.Name] = now
	}
}

// Create implements handler.AutoCreate.
func (a *autoCreate) Create(ctx context.Context, by *listener.Request, names []string) {
	topics := make([]kmsg.CreateTopicsRequestTopic, min(len(names), maxCreating))
	for i := range topics {
		topics[i] = a.topic(names[i])
	}
	a.CreateWithSettings(ctx, by, topics, func(_, _ string) {})
}

// CreateWithSettings implements handler.AutoCreate.
func (a *autoCreate) CreateWithSettings(ctx context.Context, by *listener.Request, topics []kmsg.CreateTopicsRequestTopic, failed func(topic, reason string)) {
	for _, c := range a.start(by, topics, failed, time.Now()) {
		select {
		case <-c.done:
		case <-ctx.Done():
		}
	}
}

// start queues one request for the topics that are not being created yet, and returns the creation of each topic. It skips topics in cooldown and
// topics beyond the principal's share of maxCreating.
func (a *autoCreate) start(by *listener.Request, topics []kmsg.CreateTopicsRequestTopic, failed func(string, string), now time.Time) map[string]*creation {
	next := &creation{done: make(chan struct{}), failed: failed}
	var owner fair.Owner // The zero Owner is the broker itself.
	if by != nil {       // The listener reuses the request when its handler returns.
		next.by = &listener.Request{Request: &protocol.Request{Header: by.Header}, Principal: by.Principal, Client: by.Client}
		owner = fair.OwnerOf(by.Principal.Name, by.Client.Addr())
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.cooldowns, func(_ string, at time.Time) bool { return now.Sub(at) >= deleteCooldown })
	started := map[string]*creation{}
	for _, t := range topics {
		if _, cooling := a.cooldowns[t.Topic]; cooling {
			continue
		}
		if a.creating[t.Topic] == nil && a.shares.Overcommit(t.Topic, owner, 1, maxCreating) {
			a.creating[t.Topic] = next
			next.topics = append(next.topics, t)
		}
		if c := a.creating[t.Topic]; c != nil {
			started[t.Topic] = c
		}
	}
	if len(next.topics) > 0 {
		a.queue <- next
	}
	return started
}

// create sends a CreateTopics request and waits until the created topics appear in this broker's image.
func (a *autoCreate) create(ctx context.Context, c *creation) {
	defer a.finish(c)
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis, req.Topics = int32(createTimeout.Milliseconds()), c.topics
	body, err := a.send(ctx, c.by, req)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		a.logger.Warn("topic auto-creation request failed", "topics", len(c.topics), "error", err)
		for _, t := range c.topics {
			c.failed(t.Topic, errcode.CodeOf(err).Message())
		}
		return
	}
	ctx, cancel := context.WithTimeout(ctx, visibleTimeout)
	defer cancel()
	for _, t := range body.(*kmsg.CreateTopicsResponse).Topics {
		code := errcode.Code(t.ErrorCode)
		if code == errcode.None || code == errcode.TopicAlreadyExists {
			_ = a.wait(ctx, func(im *image.Image) bool { return im.TopicByName(t.Topic) != nil }) // After a timeout, the client retries.
			continue
		}
		reason := code.Message()
		if t.ErrorMessage != nil && *t.ErrorMessage != "" {
			reason = *t.ErrorMessage
		}
		a.logger.Warn("failed to auto-create topic", "topic", t.Topic, "error", code, "message", reason)
		c.failed(t.Topic, reason)
	}
}

func (a *autoCreate) finish(c *creation) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range c.topics {
		delete(a.creating, t.Topic)
		a.shares.Release(t.Topic)
	}
	close(c.done)
}

// send sends req to the active controller. If by is nil, the broker sends it as its own request. Otherwise it forwards req in an Envelope on behalf
// of the client, which must be authorized to create topics.
func (a *autoCreate) send(ctx context.Context, by *listener.Request, req *kmsg.CreateTopicsRequest) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	if by == nil {
		return a.controllers.Do(ctx, req)
	}
	api, _ := protocol.Lookup(protocol.Key(req.Key()))
	req.Version = api.Max
	header := by.Header
	header.Key, header.Version = api.Key, api.Max
	return a.controllers.Forward(ctx, by.Principal, by.Client.Addr(), &protocol.Request{Header: header, API: api, Body: req})
}

// topic returns the CreateTopics entry for name. Internal topics get their own settings, and other topics get the broker's defaults
// (AutoTopicCreationManager.creatableTopic).
func (a *autoCreate) topic(name string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions = name, a.node.Cluster.NumPartitions
	t.ReplicationFactor = cmp.Or(a.node.Cluster.DefaultReplicationFactor, -1)
	var configs [][2]string
	switch name {
	case group.Topic:
		o := a.node.Broker.Offsets
		t.NumPartitions = o.Partitions
		a.setFactor(&t, "offsets.topic.replication.factor", o.ReplicationFactor)
		configs = [][2]string{
			{"cleanup.policy", "compact"}, {"compression.type", "producer"}, {"segment.bytes", strconv.Itoa(int(o.SegmentBytes))},
		}
	case sharecoord.Topic: // ShareCoordinatorService.shareGroupStateTopicConfigs
		o := a.node.Broker.ShareState
		t.NumPartitions = o.Partitions
		a.setFactor(&t, "share.coordinator.state.topic.replication.factor", o.ReplicationFactor)
		configs = [][2]string{
			{"cleanup.policy", "delete"}, {"compression.type", "producer"}, {"segment.bytes", strconv.Itoa(int(o.SegmentBytes))},
			{"min.insync.replicas", a.minISR("share.coordinator.state.topic.min.isr", o.MinISR)}, {"retention.ms", "-1"},
		}
	case txn.Topic: // TransactionLog and TransactionStateManager.transactionTopicConfigs
		o := a.node.Broker.Transactions
		t.NumPartitions = o.Partitions
		a.setFactor(&t, "transaction.state.log.replication.factor", o.ReplicationFactor)
		configs = [][2]string{
			{"cleanup.policy", "compact"}, {"compression.type", "uncompressed"}, {"segment.bytes", strconv.Itoa(int(o.SegmentBytes))},
			{"min.insync.replicas", a.minISR("transaction.state.log.min.isr", o.MinISR)}, {"unclean.leader.election.enable", "false"},
		}
	}
	for _, c := range configs {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c[0], Value: &c[1]})
	}
	return t
}

// setFactor sets the replication factor of an internal topic to the value of the config key. If that config is not set, the controller may use fewer replicas.
func (a *autoCreate) setFactor(t *kmsg.CreateTopicsRequestTopic, key string, value int16) {
	t.ReplicationFactor = value
	if _, set := a.node.Static[key]; !set {
		replication.RequestDefaultFactor(t)
	}
}

// minISR returns the min.insync.replicas of an internal topic, given the value of the config key. If that config is not set, the controller may adapt it to
// the replication factor.
func (a *autoCreate) minISR(key string, value int) string {
	if _, set := a.node.Static[key]; !set {
		return config.StoredDefault(value)
	}
	return strconv.Itoa(value)
}
