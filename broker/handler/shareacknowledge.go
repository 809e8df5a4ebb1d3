package handler

import (
	"context"
	"errors"
	"sync/atomic"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica"
	"kvorum/broker/share"
	"kvorum/broker/share/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// validMemberID reports whether a client-generated member ID is set and at most as long as a UUID string (KafkaApis.isMemberIdValid).
func validMemberID(id string) bool { return id != "" && len(utf16.Encode([]rune(id))) <= 36 }

// shareMember validates and authorizes the group and member of a ShareFetch or ShareAcknowledge request.
func (c *call) shareMember(group, member *string) error {
	switch {
	case !c.servesShares():
		return errcode.UnsupportedVersion.Err()
	case group == nil:
		return errcode.InvalidRequest.Err()
	case !c.mayGroup(kmsg.ACLOperationRead, *group):
		return errcode.GroupAuthorizationFailed.Err()
	case member == nil || !validMemberID(*member):
		return errcode.InvalidRequest.Err()
	}
	return nil
}

// shareAcknowledge handles ShareAcknowledge (key 79, versions 1 and 2; KafkaApis.handleShareAcknowledgeRequest). A member uses it to acknowledge
// records that it has acquired. v2 adds lock renewal.
func (h *Handlers) shareAcknowledge(ctx context.Context, c *call, req *kmsg.ShareAcknowledgeRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.ShareAcknowledgeResponse)
	err := c.shareMember(req.GroupID, req.MemberID)
	if err == nil {
		err = c.cfg.ShareSessions.Acknowledge(*req.GroupID, core.MemberID(*req.MemberID), req.ShareSessionEpoch)
	}
	if err != nil {
		res.ErrorCode = int16(errcode.CodeOf(err))
		return res
	}
	group, member := *req.GroupID, core.MemberID(*req.MemberID)
	acks := shareAcks{call: c, renews: req.IsRenewAck}
	if req.Version >= 2 {
		res.AcquisitionLockTimeoutMillis = int32(c.cfg.Shares.Settings(group).LockMs)
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			acks.add(t.TopicID, p.Partition, acknowledgements(p.AcknowledgementBatches))
		}
	}
	acks.begin(group, member)
	c.buildAckResponse(ctx, acks, res)
	if req.ShareSessionEpoch == share.FinalEpoch {
		c.endShareSession(group, member)
	}
	return res
}

func (c *call) buildAckResponse(ctx context.Context, acks shareAcks, res *kmsg.ShareAcknowledgeResponse) {
	topics := positions[kafka.TopicID]{}
	acks.each(ctx, func(id kafka.TopicID, n kafka.PartitionID, err error) {
		p := kmsg.NewShareAcknowledgeResponseTopicPartition()
		p.Partition = int32(n)
		if code := errcode.CodeOf(err); code != errcode.None {
			p.ErrorCode, p.ErrorMessage = int16(code), shareMessage(err)
			leader := c.sharedLeader(id, n, code)
			p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = int32(leader.ID), int32(leader.Epoch)
			res.NodeEndpoints = withBroker(c, res.NodeEndpoints, leader.ID)
		}
		t := topics.entry(&res.Topics, id, kmsg.ShareAcknowledgeResponseTopic{TopicID: id})
		t.Partitions = append(t.Partitions, p)
	})
}

// endShareSession closes the session of a leaving member and releases its acquired records.
func (c *call) endShareSession(group string, member core.MemberID) {
	read, last := c.cfg.ShareSessions.End(group, member)
	c.cfg.Shares.Leave(share.ClosedSession{Group: group, Member: member, Read: read, Last: last})
}

// shareAcks holds the acknowledgements of one request.
type shareAcks struct {
	*call
	renews bool // the request is a renewal, which versions before 2 cannot be

	good     []share.Acknowledged
	bad      []shareRejection
	empty    []shareRejection // valid partitions without acknowledgements
	outcomes share.Outcomes
}

// acknowledgementBatch is a batch of either request type. Both have the same fields.
type acknowledgementBatch interface {
	kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch | kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch
}

func acknowledgements[B acknowledgementBatch](batches []B) []core.Acknowledgement {
	all := make([]core.Acknowledgement, len(batches))
	for i := range batches {
		a, b := &all[i], kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(batches[i])
		a.First, a.Last, a.Types = kafka.Offset(b.FirstOffset), kafka.Offset(b.LastOffset), make([]core.AckType, len(b.AcknowledgeTypes))
		for j, t := range b.AcknowledgeTypes {
			a.Types[j] = core.AckType(t)
		}
	}
	return all
}

// add validates the acknowledgements of a partition, in the same order as Apache Kafka (KafkaApis.validateAcknowledgementBatches,
// handleAcknowledgements).
func (a *shareAcks) add(id kafka.TopicID, partition int32, batches []core.Acknowledgement) {
	p := share.Acknowledged{Part: share.Part{ID: id}, Batches: batches}
	p.Partition = kafka.PartitionID(partition)
	code := errcode.None
	if a.image.Topic(id) == nil {
		code = errcode.UnknownTopicID
	} else if !a.valid(batches) {
		code = errcode.InvalidRequest
	} else {
		code = a.sharedPart(&p.Part)
	}
	switch {
	case code != errcode.None:
		a.bad = append(a.bad, shareRejection{id, p.Partition, code})
	case len(batches) > 0:
		a.good = append(a.good, p)
	default:
		a.empty = append(a.empty, shareRejection{id, p.Partition, errcode.None})
	}
}

func (a *shareAcks) valid(batches []core.Acknowledgement) bool {
	before := kafka.NoOffset
	for _, b := range batches {
		n := len(b.Types)
		if b.First > b.Last || b.First < before || n == 0 || n > 1 && int64(b.Last-b.First) != int64(n-1) {
			return false
		}
		for _, v := range b.Types {
			if v < core.Gap || v > core.Renew || v == core.Renew && !a.renews {
				return false
			}
		}
		before = b.Last
	}
	return true
}

// begin submits the valid acknowledgements. They take effect once they are persisted, which each waits for.
func (a *shareAcks) begin(group string, member core.MemberID) {
	if len(a.good) > 0 {
		a.outcomes = a.cfg.Shares.Acknowledge(group, member, a.good)
	}
}

// each waits for the outcome of each partition and passes it to report.
func (a *shareAcks) each(ctx context.Context, report func(kafka.TopicID, kafka.PartitionID, error)) {
	defer a.beginWait()()
	for _, r := range a.bad {
		report(r.id, r.partition, &errcode.Error{Code: r.code})
	}
	if len(a.good) > 0 { // otherwise Apache Kafka omits these partitions from the response
		for _, r := range a.empty {
			report(r.id, r.partition, nil)
		}
	}
	errs := make([]error, len(a.outcomes))
	for i := range a.outcomes {
		errs[i] = a.outcomes.Wait(ctx, i)
		report(a.good[i].ID, a.good[i].Partition, errs[i])
	}
	a.countShared(len(errs), func(i int) (string, error) { return a.good[i].Topic, errs[i] },
		func(t *TopicCounts) (all, failed *atomic.Int64) {
			return &t.ShareAcknowledgements, &t.FailedShareAcknowledgements
		})
}

// shareMessage returns the message for an error. As in Apache Kafka, errors in the request itself have no message.
func shareMessage(err error) *string {
	text := errcode.CodeOf(err).Message()
	if wire, ok := errors.AsType[*errcode.Error](err); ok {
		text = wire.Message
	}
	if text == "" {
		return nil
	}
	return &text
}

// sharedLeader returns the leader to report with a partition's error. Errors other than leadership errors report an unknown leader. Apache Kafka leaves
// the fields at zero, but franz-go before 1.22.3 then moves the partition to broker 0 and stops consuming it.
func (c *call) sharedLeader(id kafka.TopicID, n kafka.PartitionID, code errcode.Code) replica.CurrentLeader {
	topic := c.cfg.Image().Topic(id)
	if code != errcode.NotLeaderOrFollower && code != errcode.FencedLeaderEpoch || topic == nil || topic.Partition(n) == nil {
		return replica.CurrentLeader{ID: kafka.NoLeader, Epoch: kafka.NoEpoch}
	}
	p := c.withCurrentLeader(topic, n, topic.Partition(n))
	return replica.CurrentLeader{ID: p.Leader, Epoch: p.LeaderEpoch}
}
