package broker

import (
	"context"
	"log/slog"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/controllers"
	"kvorum/broker/coordinator"
	"kvorum/broker/persister"
	"kvorum/broker/transactions"
	"kvorum/config"
	"kvorum/listener"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errors"
)

const (
	// maxCreating limits the number of topics that are auto-created concurrently. A client that requests a further topic is told that the topic does not
	// exist.
	maxCreating = 1024
	// createTimeout limits the duration of an auto-creation, whichever request waits for it.
	createTimeout = 30 * time.Second
	// deleteCooldown is how long the name of a deleted topic is excluded from auto-creation. Without it, a client that has not yet seen the deletion
	// would recreate the topic immediately.
	deleteCooldown = time.Second
	// maxCooldowns limits the number of names in cooldown. Topics deleted beyond the limit get no cooldown.
	maxCooldowns = 10_000
)

// autoCreate creates topics on first use (AutoTopicCreationManager). It does not send a second request for a topic whose creation is in progress.
type autoCreate struct {
	client *controllers.Client
	node   *config.Node
	wait   func(context.Context, func(*image.Image) bool) error
	logger *slog.Logger

	mu       sync.Mutex
	creating map[string]chan struct{} // closed when the creation has succeeded or failed
	// cooldowns maps the names of recently deleted topics to their deletion time.
	cooldowns map[string]time.Time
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
	mine, others := a.claim(names, time.Now())
	if len(mine) > 0 {
		a.create(ctx, by, mine)
	}
	for _, other := range others {
		select {
		case <-other:
		case <-ctx.Done():
		}
	}
}

// claim splits names into the topics that the caller must create and the creations that are already in progress. Names in cooldown and names beyond
// maxCreating are in neither result.
func (a *autoCreate) claim(names []string, now time.Time) (mine []string, others []chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.cooldowns, func(_ string, at time.Time) bool { return now.Sub(at) >= deleteCooldown })
	for _, name := range names {
		if _, cooling := a.cooldowns[name]; cooling {
			continue
		}
		if other, ok := a.creating[name]; ok {
			others = append(others, other)
		} else if len(a.creating) < maxCreating {
			a.creating[name] = make(chan struct{})
			mine = append(mine, name)
		}
	}
	return mine, others
}

// create sends a CreateTopics request and waits until the created topics appear in this broker's image.
func (a *autoCreate) create(ctx context.Context, by *listener.Request, names []string) {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	defer func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		for _, name := range names {
			close(a.creating[name])
			delete(a.creating, name)
		}
	}()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = int32(createTimeout.Milliseconds())
	for _, name := range names {
		req.Topics = append(req.Topics, a.topic(name))
	}
	body, err := a.send(ctx, by, req)
	if err != nil {
		a.logger.Warn("topic auto-creation request failed", "topics", len(names), "error", err)
		return
	}
	for _, t := range body.(*kmsg.CreateTopicsResponse).Topics {
		switch code := errors.Code(t.ErrorCode); code {
		case errors.None, errors.TopicAlreadyExists:
			if a.wait(ctx, func(im *image.Image) bool { return im.TopicByName(t.Topic) != nil }) != nil {
				return
			}
		default:
			text := ""
			if t.ErrorMessage != nil {
				text = *t.ErrorMessage
			}
			a.logger.Warn("failed to auto-create topic", "topic", t.Topic, "error", code, "message", text)
		}
	}
}

// send sends req to the active controller. If by is nil, the broker sends it as its own request. Otherwise it forwards req in an Envelope on behalf
// of the client, which must be authorized to create topics.
func (a *autoCreate) send(ctx context.Context, by *listener.Request, req *kmsg.CreateTopicsRequest) (kmsg.Response, error) {
	if by == nil {
		return a.client.Do(ctx, req)
	}
	api, _ := protocol.Lookup(protocol.Key(req.Key()))
	req.Version = api.Max
	header := by.Header
	header.Key, header.Version = api.Key, api.Max
	return a.client.Forward(ctx, by.Principal, by.Client.Addr(), &protocol.Request{Header: header, API: api, Body: req})
}

// topic returns the CreateTopics entry for name. Internal topics get their own settings, and other topics get the broker's defaults
// (AutoTopicCreationManager.creatableTopic).
func (a *autoCreate) topic(name string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, a.node.Cluster.NumPartitions, a.node.Cluster.DefaultReplicationFactor
	var configs [][2]string
	switch name {
	case coordinator.Topic:
		o := a.node.Broker.Offsets
		t.NumPartitions, t.ReplicationFactor = o.Partitions, o.ReplicationFactor
		configs = [][2]string{
			{"cleanup.policy", "compact"}, {"compression.type", "producer"}, {"segment.bytes", strconv.Itoa(int(o.SegmentBytes))},
		}
	case persister.Topic: // ShareCoordinatorService.shareGroupStateTopicConfigs
		o := a.node.Broker.ShareState
		t.NumPartitions, t.ReplicationFactor = o.Partitions, o.ReplicationFactor
		configs = [][2]string{
			{"cleanup.policy", "delete"}, {"compression.type", "producer"}, {"segment.bytes", strconv.Itoa(int(o.SegmentBytes))},
			{"min.insync.replicas", strconv.Itoa(o.MinISR)}, {"retention.ms", "-1"},
		}
	case transactions.Topic: // TransactionLog and TransactionStateManager.transactionTopicConfigs
		o := a.node.Broker.Transactions
		t.NumPartitions, t.ReplicationFactor = o.Partitions, o.ReplicationFactor
		configs = [][2]string{
			{"cleanup.policy", "compact"}, {"compression.type", "uncompressed"}, {"segment.bytes", strconv.Itoa(int(o.SegmentBytes))},
			{"min.insync.replicas", strconv.Itoa(o.MinISR)}, {"unclean.leader.election.enable", "false"},
		}
	}
	for _, c := range configs {
		entry := kmsg.NewCreateTopicsRequestTopicConfig()
		entry.Name, entry.Value = c[0], &c[1]
		t.Configs = append(t.Configs, entry)
	}
	return t
}
