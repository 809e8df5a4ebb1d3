package handler

import (
	"context"

	"kvorum/broker/quorumrecovery"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// recoverQuorum handles the kvorum-specific requests of a quorum recovery. The recovery queries this broker's view of the cluster, reads its copy of
// the metadata, and obtains a recovery promise that the broker will not return to the old quorum.
func (h *Handlers) recoverQuorum(_ context.Context, c *call, q quorumrecovery.Request) (any, error) {
	switch {
	case q.Do == quorumrecovery.Copy || q.Do == quorumrecovery.Read:
		c.AuditAs(protocol.AuditExport, listener.MetadataLogResource)
		if denied := c.authorizeMetadataCopy(); denied != nil {
			return nil, denied
		}
	case q.Do.Changes():
		c.AuditAs(protocol.AuditChange, listener.AuditResource{Type: "recovery", Name: q.Recovery.String(), Detail: string(q.Do)})
	default:
		c.AuditOnlyIfDenied()
	}
	switch {
	case q.Do.Changes() != (c.subject() != ""):
		return nil, errcode.New(errcode.InvalidRequest, "invalid subject %q for action %q", c.subject(), q.Do)
	case q.Do == quorumrecovery.Ends: // combined nodes also support this action
		return quorumrecovery.Response{Logs: h.logEnds(c, q.Logs)}, nil
	}
	a, data, err := h.cfg.Recover(q)
	if err != nil {
		return nil, errcode.New(errcode.InvalidRequest, "%v", err)
	}
	return withData{a, data}, nil
}

// authorizeMetadataCopy requires the permission that Apache Kafka requires for the metadata log, which contains secrets.
//
// Without an authorizer, the permission cannot be granted. A client listener then serves the metadata only while the controllers are unreachable.
func (c *call) authorizeMetadataCopy() error {
	switch {
	case c.mayReplicate():
	case c.requester != nil:
		return errcode.New(errcode.ClusterAuthorizationFailed, "copying a broker's metadata requires a super user or CLUSTER_ACTION on the cluster")
	case c.cfg.NoController == nil || !c.cfg.NoController():
		return errcode.New(errcode.ClusterAuthorizationFailed, "the controllers are reachable, so only the inter-broker listener serves the metadata")
	}
	return nil
}

// logEnds returns the end offsets of this broker's logs. Controllers get the same information from GetReplicaLogInfo.
func (h *Handlers) logEnds(c *call, of []quorumrecovery.Logs) []quorumrecovery.Logs {
	result := make([]quorumrecovery.Logs, len(of))
	for i, logs := range of {
		result[i] = logs
		result[i].Ends = make([]kafka.EpochOffset, len(logs.Partitions))
		for j, id := range logs.Partitions {
			end, err := h.logEnd(c, logs.Topic, id, false)
			if err != nil {
				end.Last.Offset = kafka.NoOffset
			}
			result[i].Ends[j] = end.Last
		}
	}
	return result
}
