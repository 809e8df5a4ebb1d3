package broker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica"
	"kvorum/broker/share"
	"kvorum/broker/share/core"
	"kvorum/config"
	"kvorum/config/configdef"
	"kvorum/internal/clock"
	"kvorum/listener"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// openShares creates the components that deliver records to share groups. The replicas and the share coordinator client must already exist.
func (b *Broker) openShares() {
	b.deadLetters = share.NewDeadLetters(share.DeadLettersConfig{
		Image: b.visible.Load, Replicas: b.replicas, Target: b.deadLetterTarget, Accepts: b.acceptsDeadLetters, Create: b.createDeadLetterTopic,
		Dial: b.toBrokers(), Clock: clock.System, Logger: b.logger.With("component", "shares"),
	})
	settings := shareSettings{broker: b}
	b.shares = share.New(share.Config{
		Replicas: b.replicas, Persister: share.Coordinators{Client: b.persister}, DeadLetterWriter: b.deadLetters, Settings: settings.of,
		Mirrored: b.leaders.Mirrored, Clock: clock.System, Logger: b.logger.With("component", "shares"),
	})
	b.shareSessions = share.NewSessions(b.cfg.Node.Broker.Group.Share.MaxSessions)
}

// events returns the configured listener events, extended so that a share group member's acquired records are released when its connection closes.
func (b *Broker) events() listener.Events {
	events := b.cfg.Events
	onClosed := events.Closed
	events.Closed = func(p listener.Peer, why listener.Reason) {
		if onClosed != nil {
			onClosed(p, why)
		}
		for _, lost := range b.shareSessions.Disconnected(uint64(p.Conn)) {
			b.shares.Leave(lost)
		}
	}
	return events
}

// groupSetting returns the effective value of a group config.
func (b *Broker) groupSetting(im *image.Image, group, key string) config.Value {
	own := map[string]string{}
	if text, ok := im.ConfigValue(image.Resource{Type: image.ResourceGroup, Name: group}, key); ok {
		own[key] = text
	}
	v, _ := b.layers.Load().Group(own, key)
	return v
}

// shareSettings caches the settings of share groups, because every fetch needs them. The cache is cleared when the image or the node configs change.
type shareSettings struct {
	broker *Broker

	mu    sync.Mutex
	from  settingsSource
	known map[string]share.Settings
}

type settingsSource struct {
	layers  *config.Layers
	configs *image.Image
}

// maxCachedSettings limits the number of groups in the cache, because clients choose group names.
const maxCachedSettings = 10_000

func (s *shareSettings) of(group string) share.Settings {
	im, layers := s.broker.visible.Load(), s.broker.layers.Load()
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := (settingsSource{layers, im}); s.from != now || len(s.known) >= maxCachedSettings {
		s.from, s.known = now, map[string]share.Settings{}
	}
	known, ok := s.known[group]
	if !ok {
		known = s.broker.shareSettingsIn(im, group)
		s.known[group] = known
	}
	return known
}

// shareSettingsIn returns the settings of a group in im. A value that was set under different broker bounds is clamped to the current bounds
// (GroupConfig.evaluateValues).
func (b *Broker) shareSettingsIn(im *image.Image, group string) share.Settings {
	ranges := b.layers.Load().GroupRanges()
	number := func(key string) int64 {
		return min(max(b.groupSetting(im, group, key).Int, ranges[key][0]), ranges[key][1])
	}
	s := share.Settings{
		Rules: core.Rules{
			MaxLocks: number("share.partition.max.record.locks"), MaxDeliveries: int16(number("share.delivery.count.limit")),
			LockMs: number("share.record.lock.duration.ms"), Renew: b.groupSetting(im, group, "share.renew.acknowledge.enable").Bool,
			DeadLetters: im.FeatureLevel(image.FeatureShareVersion) >= 2 && b.deadLetterTarget(group).Topic != "",
		},
		Reset: configdef.ParseOffsetReset(b.groupSetting(im, group, "share.auto.offset.reset").Text),
	}
	if b.groupSetting(im, group, "share.isolation.level").Text == "read_committed" {
		s.Isolation = replica.ReadCommitted
	}
	return s
}

// deadLetterTarget returns the dead-letter topic settings of a group.
func (b *Broker) deadLetterTarget(group string) share.DeadLetterTarget {
	im, running := b.visible.Load(), b.layers.Load().Running()
	return share.DeadLetterTarget{
		Topic:       b.groupSetting(im, group, "errors.deadletterqueue.topic.name").Text,
		CopyRecords: b.groupSetting(im, group, "errors.deadletterqueue.copy.record.enable").Bool,
		Prefix:      running.DeadLetterPrefix, AutoCreate: running.CreateDeadLetters,
	}
}

func (b *Broker) acceptsDeadLetters(topic string) (bool, int) {
	im := b.visible.Load()
	own := map[string]string{}
	for _, key := range []string{"errors.deadletterqueue.group.enable", "max.message.bytes"} {
		if text, ok := im.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: topic}, key); ok {
			own[key] = text
		}
	}
	enabled, _ := b.layers.Load().Topic(own, "errors.deadletterqueue.group.enable")
	maxBytes, _ := b.layers.Load().Topic(own, "max.message.bytes")
	return enabled.Bool, int(maxBytes.Int)
}

// createDeadLetterTopic creates a dead-letter topic with the cluster's defaults (ShareGroupDLQStateManager.createTopicBuilder).
func (b *Broker) createDeadLetterTopic(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, -1, -1
	t.Configs = []kmsg.CreateTopicsRequestTopicConfig{
		{Name: "errors.deadletterqueue.group.enable", Value: new("true")}, {Name: "message.timestamp.type", Value: new("CreateTime")},
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis, req.Topics = 30_000, []kmsg.CreateTopicsRequestTopic{t}
	body, err := b.requests.Do(ctx, req)
	if err != nil {
		return fmt.Errorf("create the dead-letter topic %s: %w", name, err)
	}
	for _, t := range body.(*kmsg.CreateTopicsResponse).Topics {
		if code := errcode.Code(t.ErrorCode); code != errcode.None && code != errcode.TopicAlreadyExists {
			return errcode.New(code, "failed to create dead-letter topic %s", name)
		}
	}
	return b.visible.Wait(ctx, func(im *image.Image) bool { return im.TopicByName(name) != nil })
}
