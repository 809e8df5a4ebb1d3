package handler

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/streams"
)

// streamsTopicTracker tracks the creation of the internal topics of Kafka Streams applications. The heartbeat of every group member triggers the
// creation, so the tracker backs off after a failure (AutoTopicCreationManager.createStreamsInternalTopics).
type streamsTopicTracker struct {
	mu       sync.Mutex
	rejected map[string]rejectedTopic
}

type rejectedTopic struct {
	reason string
	until  time.Time
}

// maxRejectedTopics limits the number of topics in backoff. Further topics are retried on every heartbeat.
const maxRejectedTopics = 1000

// due returns the topics that the caller must create, and the failure reasons of the topics that are in backoff.
func (o *streamsTopicTracker) due(topics []kmsg.CreateTopicsRequestTopic, now time.Time) (due []kmsg.CreateTopicsRequestTopic, failed []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.rejected, func(_ string, r rejectedTopic) bool { return !now.Before(r.until) })
	for _, t := range topics {
		if r, ok := o.rejected[t.Topic]; ok {
			failed = append(failed, r.reason)
		} else {
			due = append(due, t)
		}
	}
	return due, failed
}

func (o *streamsTopicTracker) backOff(topic string, r rejectedTopic) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.rejected == nil {
		o.rejected = map[string]rejectedTopic{}
	}
	if len(o.rejected) < maxRejectedTopics {
		o.rejected[topic] = r
	}
}

// createStreamsTopics creates an application's internal topics on behalf of the client, and adds the reasons for any failures to the response. The
// next heartbeat sees the new topics.
func (h *Handlers) createStreamsTopics(ctx context.Context, c *call, a *streams.Response) {
	var forbidden []string
	for _, t := range a.Create {
		if !c.mayCreate(t.Topic) {
			forbidden = append(forbidden, t.Topic)
		}
	}
	if len(forbidden) > 0 {
		a.AddMissingTopicsDetail("Unauthorized to CREATE on topics " + strings.Join(forbidden, ", ") + ".")
		return
	}
	now, backoff := h.cfg.Clock.Now(), 2*time.Duration(a.HeartbeatIntervalMillis)*time.Millisecond
	due, reason := h.streamsTopics.due(a.Create, now)
	if len(due) > 0 {
		ctx, cancel := context.WithTimeout(ctx, creationWait)
		defer cancel()
		defer c.beginWait()()
		h.cfg.AutoCreate.CreateWithSettings(ctx, c.Request, due, func(topic, why string) {
			h.streamsTopics.backOff(topic, rejectedTopic{fmt.Sprintf("%s (%s)", topic, why), h.cfg.Clock.Now().Add(backoff)})
		})
		_, reason = h.streamsTopics.due(a.Create, now)
	}
	if more := len(reason) - 3; more > 0 {
		reason = append(reason[:3:3], fmt.Sprintf("and %d more", more))
	}
	if len(reason) > 0 {
		a.AddMissingTopicsDetail("Creation failed: " + strings.Join(reason, ", ") + ".")
	}
}
