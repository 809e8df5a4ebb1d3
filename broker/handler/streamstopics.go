package handler

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/group/streams"
	"kvorum/protocol"
	"kvorum/protocol/errors"
)

// streamsTopicTracker tracks the creation of the internal topics of Kafka Streams applications. The heartbeat of every group member triggers the
// creation, so the tracker deduplicates requests and backs off after a failure (AutoTopicCreationManager.createStreamsInternalTopics).
type streamsTopicTracker struct {
	mu       sync.Mutex
	creating map[string]bool
	rejected map[string]rejectedTopic
}

type rejectedTopic struct {
	reason string
	until  time.Time
}

// maxRejectedTopics limits the number of topics in backoff. Further topics are retried on every heartbeat.
const maxRejectedTopics = 1000

// claim returns the topics that the caller must create, and the failure reasons of the topics that are in backoff.
func (o *streamsTopicTracker) claim(topics []kmsg.CreateTopicsRequestTopic, now time.Time) (mine []kmsg.CreateTopicsRequestTopic, failed []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.creating == nil {
		o.creating, o.rejected = map[string]bool{}, map[string]rejectedTopic{}
	}
	for _, t := range topics {
		if r, ok := o.rejected[t.Topic]; ok && now.Before(r.until) {
			failed = append(failed, r.reason)
		} else if delete(o.rejected, t.Topic); !o.creating[t.Topic] {
			o.creating[t.Topic] = true
			mine = append(mine, t)
		}
	}
	return mine, failed
}

// done releases the topics that claim returned. failed maps each topic that was not created to the reason, and those topics back off until the given
// time.
func (o *streamsTopicTracker) done(topics []kmsg.CreateTopicsRequestTopic, failed map[string]string, until time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, t := range topics {
		delete(o.creating, t.Topic)
		if reason, ok := failed[t.Topic]; ok && len(o.rejected) < maxRejectedTopics {
			o.rejected[t.Topic] = rejectedTopic{reason, until}
		}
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
	mine, reason := h.streamsTopics.claim(a.Create, now)
	if len(mine) > 0 {
		failed := h.create(ctx, c, mine)
		h.streamsTopics.done(mine, failed, now.Add(backoff))
		for _, t := range mine {
			if text, ok := failed[t.Topic]; ok {
				reason = append(reason, text)
			}
		}
	}
	if more := len(reason) - 3; more > 0 {
		reason = append(reason[:3:3], fmt.Sprintf("and %d more", more))
	}
	if len(reason) > 0 {
		a.AddMissingTopicsDetail("Creation failed: " + strings.Join(reason, ", ") + ".")
	}
}

// create requests topics from the active controller. It returns the failure reason of each topic that was not created.
func (h *Handlers) create(ctx context.Context, c *call, topics []kmsg.CreateTopicsRequestTopic) map[string]string {
	req := kmsg.NewPtrCreateTopicsRequest()
	api, _ := protocol.Lookup(protocol.Key(req.Key()))
	req.Version, req.Topics, req.TimeoutMillis = api.Max, topics, int32(creationWait.Milliseconds())
	header := c.Header
	header.Key, header.Version = api.Key, api.Max
	ctx, cancel := context.WithTimeout(ctx, creationWait)
	defer cancel()
	defer c.beginWait()()
	failed := map[string]string{}
	body, err := h.cfg.Controllers.Forward(ctx, c.Principal, c.Client.Addr(), &protocol.Request{Header: header, API: api, Body: req})
	if err != nil {
		for _, t := range topics {
			failed[t.Topic] = fmt.Sprintf("%s (%s)", t.Topic, errors.CodeOf(err).Message())
		}
		return failed
	}
	for _, t := range body.(*kmsg.CreateTopicsResponse).Topics {
		code := errors.Code(t.ErrorCode)
		if code == errors.None || code == errors.TopicAlreadyExists {
			continue
		}
		text := code.Message()
		if t.ErrorMessage != nil && *t.ErrorMessage != "" {
			text = *t.ErrorMessage
		}
		failed[t.Topic] = fmt.Sprintf("%s (%s)", t.Topic, text)
	}
	return failed
}
