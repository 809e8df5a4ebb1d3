package strays

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

const (
	// purgeQueryInterval is how often a broker with logs of deleted topics asks each other broker for purges. A purge reaches every running broker
	// directly, so the repetition only covers a pause or a network partition.
	purgeQueryInterval = 10 * time.Minute
	// purgeRetryInterval is the pause after a failed query.
	purgeRetryInterval = time.Minute
)

// purges schedules the queries for the purges that this broker has missed.
type purges struct {
	due map[kafka.BrokerID]time.Time
	// asked has the topics with strays that were known to be deleted at the last query.
	asked map[kafka.TopicID]bool
}

// learnPurges purges the deleted topics that another broker has purged. A purge only shortens the restore window of a topic whose deletion this broker
// has seen itself, so an outdated peer cannot remove a live topic's records.
func (c *Collector) learnPurges(ctx context.Context, im *image.Image) {
	deleted := map[kafka.TopicID]bool{}
	for id := range c.deletions.found {
		if deleted[id] = true; !c.purges.asked[id] {
			c.purges.due = nil
		}
	}
	c.purges.asked = maps.Clone(deleted)
	for _, k := range c.cfg.Dirs.RetainedLogs() {
		deleted[k.TopicID] = true
	}
	if len(deleted) == 0 {
		return
	}
	if c.purges.due == nil {
		c.purges.due = map[kafka.BrokerID]time.Time{}
	}
	for b := range im.Brokers() {
		// An Apache Kafka broker does not register the feature, and would log the unknown request as an error.
		if b.ID == c.cfg.Self || b.Fenced || !image.HasFeature(b.Features, image.FeatureLogRecovery) || time.Now().Before(c.purges.due[b.ID]) {
			continue
		}
		topics, err := c.purgedOn(ctx, b.ID)
		if c.purges.due[b.ID] = time.Now().Add(purgeQueryInterval); err != nil {
			c.purges.due[b.ID] = time.Now().Add(purgeRetryInterval)
			c.cfg.Logger.Debug("cannot list the purged topics of another broker", "broker", b.ID, "error", err)
		}
		for _, id := range topics {
			if deleted[id] && im.Topic(id) == nil {
				c.cfg.Dirs.Purge(id)
			}
		}
	}
}

func (c *Collector) purgedOn(ctx context.Context, id kafka.BrokerID) (topics []kafka.TopicID, _ error) {
	document, err := json.Marshal(protocol.SetAsideQuery{Action: protocol.ListPurgedTopics})
	if err != nil {
		return nil, err
	}
	body, err := c.request(ctx, id, protocol.NewDocumentRequest(protocol.KeySetAsideRecords, "", document))
	if err != nil {
		return nil, err
	}
	resp := body.(*protocol.DocumentResponse)
	if err := errcode.Code(resp.ErrorCode).Err(); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(resp.Document, &topics); err != nil {
		return nil, err
	}
	return topics, nil
}

// request sends one request to a broker on a new connection.
func (c *Collector) request(ctx context.Context, to kafka.BrokerID, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	conn, err := c.cfg.Dial(ctx, to)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.Do(ctx, req)
}

// forgetPurges drops the purges of topics that exist again. Confirmation excludes a purge that has only overtaken its topic's deletion.
func (c *Collector) forgetPurges(ctx context.Context) error {
	im := c.cfg.Image()
	existing := slices.DeleteFunc(c.cfg.Dirs.PurgedTopics(), func(id kafka.TopicID) bool { return im.Topic(id) == nil })
	if len(existing) == 0 {
		return nil
	}
	return c.confirmed(ctx, func(im *image.Image) error {
		c.cfg.Dirs.ForgetPurges(func(id kafka.TopicID) bool { return slices.Contains(existing, id) && im.Topic(id) != nil })
		return nil
	})
}
