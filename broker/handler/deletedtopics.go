package handler

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/errors"
)

// deletedTopics handles a kvorum-specific request. It lists the logs of retained topics (deleted but restorable) on this broker, and can hold or
// purge the logs of one topic.
func (h *Handlers) deletedTopics(_ context.Context, c *call, req *protocol.DocumentRequest) kmsg.Response {
	var q protocol.DeletedTopicsQuery
	err := json.Unmarshal(req.Document, &q)
	if err == nil && (q.Do == protocol.PurgeDeleted) != (req.Subject != "") {
		err = errors.New(errors.InvalidRequest, "invalid subject %q for action %q", req.Subject, q.Do)
	}
	if err == nil {
		switch q.Do {
		case protocol.ListDeleted:
		case protocol.HoldDeleted:
			h.cfg.LogDirs.Hold(q.TopicID)
		case protocol.PurgeDeleted:
			h.cfg.LogDirs.Purge(q.TopicID)
		default:
			err = errors.New(errors.InvalidRequest, "unknown action %q", q.Do)
		}
	}
	res := req.ResponseKind().(*protocol.DocumentResponse)
	if err == nil {
		res.Document, err = json.Marshal(h.cfg.LogDirs.RetainedLogs())
	}
	if err != nil {
		return protocol.Failure(c.Request.Request, errors.New(errors.InvalidRequest, "%v", err))
	}
	return res
}
