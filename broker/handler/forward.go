package handler

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/listener"
	"kvorum/protocol"
)

// forwardTimeout limits a forwarded request, like the 60 s in Apache Kafka's ForwardingManager. A request with its own shorter timeout uses that
// instead, but gets at least minForwardTimeout, because less time is not enough to find the active controller after a failover.
const forwardTimeout, minForwardTimeout = 60 * time.Second, time.Second

// forwarded lists the requests that the active controller handles. The broker sends them in an Envelope with the client's principal and returns the
// responses unchanged (KIP-590). The controller authorizes them, per item if necessary. The broker also checks the rules in the API table that apply
// only to the cluster resource.
//
// The list covers all supported versions of CreateTopics (19), DeleteTopics (20), CreateAcls (30), DeleteAcls (31), CreatePartitions (37),
// ElectLeaders (43), AlterPartitionReassignments (45), ListPartitionReassignments (46), AlterClientQuotas (49), AlterUserScramCredentials (51),
// DescribeQuorum (55), UpdateFeatures (57), UnregisterBroker (64), AddRaftVoter (80), RemoveRaftVoter (81) and UnregisterController (94).
var forwarded = []kmsg.Key{
	kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.CreatePartitions, kmsg.ElectLeaders,
	kmsg.AlterPartitionAssignments, kmsg.ListPartitionReassignments, kmsg.AlterClientQuotas, kmsg.AlterUserSCRAMCredentials,
	kmsg.DescribeQuorum, kmsg.UpdateFeatures, kmsg.UnregisterBroker, kmsg.AddRaftVoter, kmsg.RemoveRaftVoter,
	kmsg.UnregisterController,
}

func (h *Handlers) forward(ctx context.Context, c *call) (listener.Response, error) {
	if create, ok := c.Body.(*kmsg.CreateTopicsRequest); ok {
		c.AllowPipelining(createsOthers(create))
	}
	return listener.Reply(h.forwardBody(ctx, c, c.Body, true)), nil
}

// forwardBody forwards body to the active controller on behalf of the client. If no controller accepts it, the whole request fails. all is true if
// body is the client's entire request, in which case the controller that accepted it writes the audit event.
func (h *Handlers) forwardBody(ctx context.Context, c *call, body kmsg.Request, all bool) kmsg.Response {
	limit := forwardTimeout
	if t, ok := body.(kmsg.TimeoutRequest); ok {
		limit = min(limit, max(minForwardTimeout, time.Duration(t.Timeout())*time.Millisecond))
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	inner := &protocol.Request{Header: c.Header, API: c.API, Body: body}
	endWait := c.beginWait()
	resp, err := h.cfg.Controllers.Forward(ctx, c.Principal, c.Client.Addr(), inner)
	endWait()
	if err != nil {
		return protocol.Failure(inner, err)
	}
	if all {
		c.AuditedByController()
	}
	if t, ok := resp.(kmsg.ThrottleResponse); ok { // this broker's quotas may extend the throttle time (sendForwardedResponse)
		ms, _ := t.Throttle()
		c.Throttle(time.Duration(ms) * time.Millisecond)
	}
	return resp
}

// createsOthers returns a predicate that reports whether a request is a CreateTopics request that shares no topic with first. The order in which the
// controller receives two such requests does not matter, so they can be pipelined and share a disk write. Names that differ only in '.' and '_' count
// as the same topic, because only one of them can be created.
func createsOthers(first *kmsg.CreateTopicsRequest) func(*listener.Request) bool {
	unified := strings.NewReplacer(".", "_").Replace
	names := sync.OnceValue(func() map[string]bool {
		names := make(map[string]bool, len(first.Topics))
		for i := range first.Topics {
			names[unified(first.Topics[i].Topic)] = true
		}
		return names
	})
	return func(next *listener.Request) bool {
		create, ok := next.Body.(*kmsg.CreateTopicsRequest)
		return ok && !slices.ContainsFunc(create.Topics, func(t kmsg.CreateTopicsRequestTopic) bool { return names()[unified(t.Topic)] })
	}
}
