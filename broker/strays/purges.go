package strays

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/internal/rpc"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
)

const (
	// purgeQueryInterval is how often a broker with logs of deleted topics asks each other broker for purges. A purge reaches every running broker
	// directly, and one that was fenced asks when it returns. The repetition covers a broker that only the client could not reach.
	purgeQueryInterval = 10 * time.Minute
	// purgeRetryInterval is the pause after a failed query.
	purgeRetryInterval = time.Minute
)

// purges schedules the queries for the purges that this broker has missed.
type purges struct {
	due map[kafka.BrokerID]time.Time
	// asked has the deleted topics that have triggered a query ahead of schedule.
	asked map[kafka.TopicID]bool
	// registration is this broker's registration at the last pass. It is replaced whenever the broker is fenced or unfenced.
	registration *image.Broker
}

// learnPurges applies the purges of other brokers. A purge only shortens the restore window of the deletion that it was made for, and
// has no effect on a topic in the metadata. An outdated peer therefore cannot remove the records of a live topic or of a later deletion.
func (c *Collector) learnPurges(ctx context.Context, im *image.Image) {
	deleted, urgent := map[kafka.TopicID]bool{}, map[kafka.TopicID]bool{}
	for _, a := range c.kept() {
		if im.Topic(a.TopicID) == nil {
			deleted[a.TopicID], urgent[a.TopicID] = true, true
		}
	}
	for _, k := range c.cfg.Dirs.Retained.List() {
		deleted[k.TopicID] = true
	}
	for _, p := range c.cfg.Dirs.Retained.Purges() {
		if deleted[p.TopicID] { // The purge may have reached this broker before the deletion did.
			urgent[p.TopicID] = true
		}
	}
	for id := range urgent {
		if !c.purges.asked[id] {
			c.purges.due = nil
		}
	}
	c.purges.asked = urgent
	if own := im.Broker(c.cfg.Self); own != c.purges.registration {
		c.purges.registration, c.purges.due = own, nil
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
		var purged []logdirs.PurgedTopic
		err := c.query(ctx, b.ID, protocol.SetAsideQuery{Action: protocol.ListPurgedTopics}, &purged)
		periodic.PurgeQuery.DoneIf(err == nil)
		if c.purges.due[b.ID] = time.Now().Add(aging.Scale(purgeQueryInterval)); err != nil {
			c.purges.due[b.ID] = time.Now().Add(aging.Scale(purgeRetryInterval))
			c.cfg.Logger.Debug("cannot list the purged topics of another broker", "broker", b.ID, "error", err)
		}
		for _, p := range purged {
			if deleted[p.TopicID] && im.Topic(p.TopicID) == nil {
				c.cfg.Dirs.Retained.LearnPurge(p)
			}
		}
	}
}

// query sends a SetAsideRecords request to a broker, and decodes the response into result.
func (c *Collector) query(ctx context.Context, to kafka.BrokerID, q protocol.SetAsideQuery, result any) error {
	_, err := rpc.Document(ctx, c.sendTo(to), protocol.KeySetAsideRecords, "", q, result)
	return err
}

// sendTo returns a function that sends each request to a broker on a new connection.
func (c *Collector) sendTo(to kafka.BrokerID) rpc.Do {
	return func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		conn, err := c.cfg.Dial(ctx, to)
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		return conn.Do(ctx, req)
	}
}

// forgetPurges drops the purges of topics that exist again. Confirmation excludes a purge that has only overtaken its topic's deletion.
func (c *Collector) forgetPurges(ctx context.Context) error {
	im := c.cfg.Image()
	existing := slices.DeleteFunc(c.cfg.Dirs.Retained.Purges(), func(p logdirs.PurgedTopic) bool { return im.Topic(p.TopicID) == nil })
	if len(existing) == 0 {
		return nil
	}
	return c.confirmed(ctx, func(im *image.Image, _ int64) error {
		c.cfg.Dirs.Retained.ForgetPurges(func(p logdirs.PurgedTopic) bool { return slices.Contains(existing, p) && im.Topic(p.TopicID) != nil })
		return nil
	})
}
