package handler

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/storage/logdirs"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// RetainedTopics protects what the broker retains of a deleted topic for a few minutes, or removes it (see logdirs.Retained).
type RetainedTopics interface {
	Hold(kafka.TopicID)
	Purge(logdirs.PurgedTopic)
}

// deletedTopics handles a kvorum-specific request. It lists the logs of retained topics (deleted but restorable) on this broker, and can hold or
// purge the logs of one topic.
//
// The list has each topic's configs, so it omits topics without DESCRIBE_CONFIGS. Omitting only the configs would let a restore lose them.
func (h *Handlers) deletedTopics(ctx context.Context, c *call, q protocol.DeletedTopicsQuery) (_ any, err error) {
	switch subject := c.subject(); {
	case q.Do == protocol.ListDeleted && subject == "":
		c.AuditOnlyIfDenied()
	case q.Do == protocol.HoldDeleted && subject == "":
		c.AuditOnlyIfDenied()
		err = c.hold(q.TopicID)
	case q.Do == protocol.PurgeDeleted && subject != "":
		err = c.purge(ctx, q.TopicID, subject)
	default:
		err = errcode.New(errcode.InvalidRequest, "action %q with subject %q is not supported", q.Do, subject)
	}
	if err != nil {
		return nil, err
	}
	hidden := func(l logdirs.RetainedLog) bool { return !c.mayTopic(kmsg.ACLOperationDescribeConfigs, l.Topic) }
	return slices.DeleteFunc(h.cfg.LogDirs.Retained.List(), hidden), nil
}

// hold protects the retained logs of a topic. It requires the permissions of a restore. The request does not specify the name that the topic will get, so
// CREATE on any topic is sufficient.
func (c *call) hold(id kafka.TopicID) error {
	name, known := c.retainedName(id)
	const create = kmsg.ACLOperationCreate
	mayCreate := c.mayCluster(create) || known && c.mayTopic(create, name) || c.mayAny(create, kmsg.ACLResourceTypeTopic)
	if !mayCreate || known && !c.mayTopic(kmsg.ACLOperationDescribeConfigs, name) {
		return errcode.New(errcode.TopicAuthorizationFailed, "restoring a deleted topic requires DESCRIBE_CONFIGS on the topic, and CREATE on its new name")
	}
	c.cfg.Retained.Hold(id)
	return nil
}

// awaitDeletion returns the metadata offset for a purge, which may have overtaken its topic's deletion. If the deletion does not arrive in time, the
// offset may be too low to cover it. The broker then learns of the purge from another broker.
func (c *call) awaitDeletion(ctx context.Context, id kafka.TopicID) kafka.Offset {
	const timeout, pollInterval = 2 * time.Second, 10 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		if im := c.cfg.Image(); im.Topic(id) == nil || !clock.Sleep(ctx, pollInterval) {
			return im.At().Offset
		}
	}
}

// purge removes the retained logs of a topic. It authorizes and audits the topic's stored name, because the request can specify any name.
func (c *call) purge(ctx context.Context, id kafka.TopicID, subject string) error {
	name, known := c.retainedName(id)
	c.AuditAs(protocol.AuditChange, listener.AuditResource{Type: "topic", Name: cmp.Or(name, id.String()), Detail: "purge"})
	switch {
	case c.mayCluster(kmsg.ACLOperationDelete), known && c.mayTopic(kmsg.ACLOperationDelete, name):
		c.cfg.Retained.Purge(logdirs.PurgedTopic{TopicID: id, MetadataOffset: c.awaitDeletion(ctx, id), Erases: true})
	case known:
		return errcode.New(errcode.TopicAuthorizationFailed, "purging a deleted topic requires DELETE on the topic")
	case subject == id.String(): // No broker knows the topic's name, so the client would mistake silence for success.
		return errcode.New(errcode.TopicAuthorizationFailed, "purging a topic that no broker retains requires DELETE on the cluster")
	}
	return nil
}

// retainedName returns the name of a topic of which this broker keeps records, or whose deletion it has not applied yet.
func (c *call) retainedName(id kafka.TopicID) (string, bool) {
	if t := c.image.Topic(id); t != nil {
		return t.Name, true
	}
	for _, l := range c.cfg.LogDirs.Retained.List() {
		if l.TopicID == id {
			return l.Topic, true
		}
	}
	for _, a := range slices.Concat(c.cfg.Replicas.TruncationGuard().List(), c.cfg.LogDirs.Strays.Inspect()) {
		if a.TopicID == id {
			return a.Topic, true
		}
	}
	return "", false
}
