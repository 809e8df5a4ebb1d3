package handler

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// deletedTopics handles a kvorum-specific request. It lists the logs of retained topics (deleted but restorable) on this broker, and can hold or
// purge the logs of one topic.
//
// The list has each topic's configs, so it omits topics without DESCRIBE_CONFIGS. Omitting only the configs would let a restore lose them.
func (h *Handlers) deletedTopics(_ context.Context, c *call, req *protocol.DocumentRequest) kmsg.Response {
	var q protocol.DeletedTopicsQuery
	err := json.Unmarshal(req.Document, &q)
	switch {
	case err != nil:
		err = errcode.New(errcode.InvalidRequest, "the request is not valid JSON: %v", err)
	case q.Do == protocol.ListDeleted && req.Subject == "":
		c.AuditOnlyIfDenied()
	case q.Do == protocol.HoldDeleted && req.Subject == "":
		c.AuditOnlyIfDenied()
		h.cfg.LogDirs.Hold(q.TopicID)
	case q.Do == protocol.PurgeDeleted && req.Subject != "":
		err = c.purge(q.TopicID, req.Subject)
	default:
		err = errcode.New(errcode.InvalidRequest, "action %q with subject %q is not supported", q.Do, req.Subject)
	}
	res := req.ResponseKind().(*protocol.DocumentResponse)
	if err == nil {
		res.Document, err = json.Marshal(slices.DeleteFunc(h.cfg.LogDirs.RetainedLogs(), func(l logdirs.RetainedLog) bool {
			return !c.mayTopic(kmsg.ACLOperationDescribeConfigs, l.Topic)
		}))
	}
	if err != nil {
		return protocol.Failure(c.Request.Request, err)
	}
	return res
}

// purge removes the retained logs of a topic. It authorizes and audits the topic's stored name, because the request can specify any name.
func (c *call) purge(id kafka.TopicID, subject string) error {
	name, known := c.retainedName(id)
	c.AuditAs(protocol.AuditChange, listener.AuditResource{Type: "topic", Name: cmp.Or(name, id.String()), Detail: "purge"})
	switch {
	case c.mayCluster(kmsg.ACLOperationDelete), known && c.mayTopic(kmsg.ACLOperationDelete, name):
		c.cfg.LogDirs.Purge(id)
	case known:
		return errcode.New(errcode.TopicAuthorizationFailed, "purging a deleted topic requires DELETE on the topic")
	case subject == id.String(): // No broker knows the topic's name, so the client would mistake silence for success.
		return errcode.New(errcode.TopicAuthorizationFailed, "purging a topic that no broker retains requires DELETE on the cluster")
	}
	return nil
}

// retainedName returns the name of a topic that this broker retains, or whose deletion it has not applied yet.
func (c *call) retainedName(id kafka.TopicID) (string, bool) {
	if t := c.image.Topic(id); t != nil {
		return t.Name, true
	}
	for _, l := range c.cfg.LogDirs.RetainedLogs() {
		if l.TopicID == id {
			return l.Topic, true
		}
	}
	return "", false
}
