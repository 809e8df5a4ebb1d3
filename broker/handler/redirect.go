package handler

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/statelog"
	"kvorum/broker/redirect"
	redirectcore "kvorum/broker/redirect/core"
	"kvorum/broker/replica"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// This file sends clients away from a broker that is isolated or has a stalled disk. The checks use only the image, because a stalled disk can block
// every lock of a partition. docs/internals/design/0017-fast-failover.md explains how each client reacts.

const (
	// commandClient is the client ID of kvorum's commands.
	commandClient = "kvorum-cli"
	// franzSoftware is the software name of franz-go, and franzMetadataMinAge is how long its producer keeps a Metadata response without a leader.
	franzSoftware       = "kgo"
	franzMetadataMinAge = 5 * time.Second
)

// Redirects reports whether clients must go to other brokers. It is implemented by redirect.Redirector.
type Redirects interface {
	State() *redirect.State
	RecordFetch(follower kafka.BrokerID, maxWait time.Duration)
}

// redirects returns nil unless this request may have to be redirected.
func (c *call) redirects() *redirect.State {
	if c.cfg.Redirects == nil {
		return nil
	}
	if s := c.cfg.Redirects.State(); s != nil && !exemptFromRedirects(s, c.Request) {
		return s
	}
	return nil
}

// exemptFromRedirects reports whether a request belongs to replication, or lets an operator inspect this broker's own state. Commands delete and copy
// records by the offsets that they receive, so their exemption ends once the broker knows that it has been replaced.
func exemptFromRedirects(s *redirect.State, r *listener.Request) bool {
	inspects := fromCommand(r) && !s.Behind()
	switch req := r.Body.(type) {
	case *kmsg.FetchRequest:
		return follower(req) >= 0
	case *kmsg.OffsetForLeaderEpochRequest:
		return req.ReplicaID >= 0
	case *kmsg.ListOffsetsRequest:
		return req.ReplicaID >= 0 || inspects
	case *kmsg.MetadataRequest, *kmsg.DescribeTopicPartitionsRequest, *kmsg.FindCoordinatorRequest, *kmsg.OffsetFetchRequest:
		return inspects
	}
	return false
}

func fromCommand(r *listener.Request) bool { return r.ClientID != nil && *r.ClientID == commandClient }

func (c *call) route(topic string, id kafka.PartitionID) (redirectcore.Verdict, replica.CurrentLeader) {
	s := c.redirects()
	if s == nil {
		return redirectcore.Serve, replica.CurrentLeader{}
	}
	verdict, leader := s.Route(c.image.TopicByName(topic), id)
	return verdict, replica.CurrentLeader(leader)
}

// redirected reports whether all requests for a partition must fail, and returns the leader to report instead of the one in the image.
func (c *call) redirected(topic string, id kafka.PartitionID) (replica.CurrentLeader, bool) {
	verdict, leader := c.route(topic, id)
	return leader, verdict == redirectcore.Redirect
}

func (c *call) isRedirected(topic string, id kafka.PartitionID) bool {
	_, redirected := c.redirected(topic, id)
	return redirected
}

// hintFor converts the result of route to a leader hint.
func hintFor(leader replica.CurrentLeader) replica.CurrentLeader {
	if leader.ID == kafka.NoLeader {
		leader.Epoch = kafka.NoEpoch
	}
	return leader
}

// withCurrentLeader returns a partition with the leader and the ISR that clients must be given.
func (c *call) withCurrentLeader(t *image.Topic, id kafka.PartitionID, p *image.Partition) *image.Partition {
	s := c.redirects()
	if s == nil {
		return p
	}
	verdict, leader := s.Route(t, id)
	if c.leaderInDoubt = c.leaderInDoubt || verdict != redirectcore.Serve && leader.ID != p.Leader; verdict != redirectcore.Redirect {
		return p
	}
	current := *p
	current.Leader, current.LeaderEpoch, current.ISR = leader.ID, leader.Epoch, s.ISR(t, id)
	c.leaderWithheld = c.leaderWithheld || leader.ID == kafka.NoLeader
	return &current
}

// serveOrRedirect calls next, and redirects the requests that concern a coordinator or the whole broker. Handlers redirect single partitions themselves.
func (c *call) serveOrRedirect(ctx context.Context, next serve) (listener.Response, error) {
	if s := c.redirects(); s != nil && coordinatorRedirected(s, c.image, c.Body) {
		return c.notCoordinator(false), nil
	}
	resp, err := next(ctx, c)
	s := c.redirects()
	if s == nil {
		return resp, err
	}
	// Most clients prefer an open connection for their next lookup, so the broker closes it. The response still lists this broker, which lets the
	// client return if no other broker is left. A command keeps its connection, which it needs to diagnose this broker.
	key := kmsg.Key(c.Key)
	lookup := key == kmsg.Metadata || key == kmsg.DescribeTopicPartitions || key == kmsg.FindCoordinator
	if lookup && (c.leaderInDoubt || s.Behind()) && !fromCommand(c.Request) {
		if software, _ := c.Software(); key == kmsg.Metadata && c.leaderWithheld && software == franzSoftware && time.Since(s.Since) < franzMetadataMinAge {
			resp = listener.Response{} // franz-go tries the next broker immediately only if it gets no response
		}
		return resp, listener.ErrRedirected
	}
	if ctx.Err() != nil && coordinatorRedirected(s, c.image, c.Body) {
		return c.notCoordinator(true), nil
	}
	return resp, err
}

// notCoordinator returns the response to a request for a redirected coordinator. pending is true if the request arrived before the redirection.
func (c *call) notCoordinator(pending bool) listener.Response {
	switch {
	case listedTopic(c.Body) == "":
		return listener.Reply(c.failure(errcode.NotCoordinator.Err()))
	case pending: // The new coordinators have responded before they took over, and a client would retry any retriable error only on this broker.
		return listener.Reply(c.failure(errcode.UnknownServerError.Err()))
	}
	return listener.Reply(c.Body.ResponseKind()) // Clients query every broker, and the new coordinators list the entries.
}

// listedTopic returns the state topic of a request that lists the entries of all local coordinators, or "" for any other request.
func listedTopic(req kmsg.Request) string {
	switch req.(type) {
	case *kmsg.ListGroupsRequest:
		return kafka.OffsetsTopic
	case *kmsg.ListTransactionsRequest:
		return kafka.TransactionsTopic
	}
	return ""
}

// coordinatorRedirected reports whether a request is for a coordinator whose state partition is redirected.
func coordinatorRedirected(s *redirect.State, im *image.Image, req kmsg.Request) bool {
	if topic := listedTopic(req); topic != "" {
		return s.LeadsNone(im.TopicByName(topic))
	}
	topic, keys := kafka.OffsetsTopic, memberGroups(req)
	if id := transactionalIDOf(req); id != nil {
		topic, keys = kafka.TransactionsTopic, []string{*id}
	}
	t := im.TopicByName(topic)
	return t != nil && len(keys) > 0 && !slices.ContainsFunc(keys, func(key string) bool {
		return !redirectsPartition(s, t, int32(statelog.PartitionOf(key, int32(t.PartitionCount()))))
	})
}

func redirectsPartition(s *redirect.State, t *image.Topic, id int32) bool {
	verdict, _ := s.Route(t, kafka.PartitionID(id))
	return verdict == redirectcore.Redirect
}

// memberGroups returns the groups in a request that group members send to their coordinator, or nil for any other request.
func memberGroups(req kmsg.Request) (groups []string) {
	switch r := req.(type) {
	case *kmsg.JoinGroupRequest:
		return []string{r.Group}
	case *kmsg.SyncGroupRequest:
		return []string{r.Group}
	case *kmsg.HeartbeatRequest:
		return []string{r.Group}
	case *kmsg.LeaveGroupRequest:
		return []string{r.Group}
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return []string{r.Group}
	case *kmsg.StreamsGroupHeartbeatRequest:
		return []string{r.Group}
	case *kmsg.ShareGroupHeartbeatRequest:
		return []string{r.GroupID}
	case *kmsg.OffsetCommitRequest:
		return []string{r.Group}
	case *kmsg.TxnOffsetCommitRequest:
		return []string{r.Group}
	case *kmsg.OffsetFetchRequest:
		if r.Version < 8 {
			return []string{r.Group}
		}
		for i := range r.Groups {
			groups = append(groups, r.Groups[i].Group)
		}
	}
	return groups
}

// transactionalIDOf returns the ID in a request that producers send to their transaction coordinator, or nil for any other request.
func transactionalIDOf(req kmsg.Request) *string {
	switch r := req.(type) {
	case *kmsg.InitProducerIDRequest:
		return r.TransactionalID
	case *kmsg.AddPartitionsToTxnRequest:
		if r.Version < 4 { // only brokers send later versions
			return &r.TransactionalID
		}
	case *kmsg.AddOffsetsToTxnRequest:
		return &r.TransactionalID
	case *kmsg.EndTxnRequest:
		return &r.TransactionalID
	}
	return nil
}

// Disposition decides whether a request in flight must end because clients are redirected. It meets the requirements of listener.Listener.Abort.
func (h *Handlers) Disposition(s *redirect.State, r *listener.Request) listener.Disposition {
	var cancel bool
	switch req := r.Body.(type) {
	case *kmsg.ProduceRequest:
		return produceDisposition(s, h.cfg.Image(), req)
	case *kmsg.FetchRequest:
		cancel = r.Received.Before(s.Since) // A session hides the partitions of a request. Later requests have already skipped the redirected ones.
	case *kmsg.ShareFetchRequest:
		cancel = r.Received.Before(s.Since) && (len(req.Topics) == 0 || namesRedirected(s, h.cfg.Image(), req))
	default:
		cancel = coordinatorRedirected(s, h.cfg.Image(), req) || r.Received.Before(s.Since) && namesRedirected(s, h.cfg.Image(), req)
	}
	if cancel && !exemptFromRedirects(s, r) {
		return listener.Cancel
	}
	return listener.Keep
}

// namesRedirected reports whether an offset query or a share group request names a redirected partition.
func namesRedirected(s *redirect.State, im *image.Image, req kmsg.Request) (found bool) {
	switch r := req.(type) {
	case *kmsg.ListOffsetsRequest:
		for _, t := range r.Topics {
			for i := range t.Partitions {
				found = found || redirectsPartition(s, im.TopicByName(t.Topic), t.Partitions[i].Partition)
			}
		}
	case *kmsg.OffsetForLeaderEpochRequest:
		for _, t := range r.Topics {
			for i := range t.Partitions {
				found = found || redirectsPartition(s, im.TopicByName(t.Topic), t.Partitions[i].Partition)
			}
		}
	case *kmsg.ShareFetchRequest:
		for _, t := range r.Topics {
			for i := range t.Partitions {
				found = found || redirectsPartition(s, im.Topic(t.TopicID), t.Partitions[i].Partition)
			}
		}
	case *kmsg.ShareAcknowledgeRequest:
		for _, t := range r.Topics {
			for i := range t.Partitions {
				found = found || redirectsPartition(s, im.Topic(t.TopicID), t.Partitions[i].Partition)
			}
		}
	}
	return found
}

// produceDisposition protects a write that this broker may still commit. A producer without idempotence would duplicate it after an error.
func produceDisposition(s *redirect.State, im *image.Image, req *kmsg.ProduceRequest) listener.Disposition {
	cancel, protect := false, false
	for i := range req.Topics {
		requested := &req.Topics[i]
		t := im.TopicByName(requested.Topic)
		if req.Version >= 13 {
			t = im.Topic(requested.TopicID)
		}
		for j := range requested.Partitions {
			switch id := requested.Partitions[j].Partition; {
			case s.MayCommit(t, kafka.PartitionID(id)):
				if len(t.Partition(kafka.PartitionID(id)).ISR) > 1 {
					return listener.Protect
				}
				protect = true // The write waits for no follower, so only a disconnect would fail it.
			case redirectsPartition(s, t, id):
				cancel = true
			}
		}
	}
	switch {
	case cancel && protect:
		return listener.CancelAndProtect
	case cancel:
		return listener.Cancel
	case protect:
		return listener.Protect
	}
	return listener.Keep
}

// redirectEmpty makes a consumer refresh its metadata if its fetch has found nothing in partitions that may have a new leader.
func (f *fetchOp) redirectEmpty() {
	if f.redirects() == nil || f.replicates || f.bytes() > 0 {
		return
	}
	for i := range f.results {
		r := &f.results[i]
		verdict, leader := f.route(f.in[i].Topic, f.in[i].Partition)
		if r.Err == nil && (verdict == redirectcore.Redirect || verdict == redirectcore.Refresh && f.req.MaxWaitMillis > 0) {
			r.Err, r.Leader = errcode.NotLeaderOrFollower.Err(), hintFor(leader)
		}
	}
}
