package handler

import (
	"context"
	"errors"
	"sync/atomic"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/share"
	"kvorum/broker/share/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// maxMemberIDLen is the maximum length of a client-generated member ID (KafkaApis.isMemberIdValid).
const maxMemberIDLen = 36

// shareMember validates and authorizes the group and member of a ShareFetch or ShareAcknowledge request.
func (c *call) shareMember(group, member *string) error {
	switch {
	case c.image.FeatureLevel(image.FeatureShareVersion) < 1:
		return errcode.UnsupportedVersion.Err()
	case group == nil:
		return errcode.InvalidRequest.Err()
	case !c.mayGroup(kmsg.ACLOperationRead, *group):
		return errcode.GroupAuthorizationFailed.Err()
	case member == nil || *member == "" || len(utf16.Encode([]rune(*member))) > maxMemberIDLen:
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
	acks := shareAcks{call: c, renews: req.IsRenewAck, maxVerdict: core.Reject}
	if req.Version >= 2 {
		acks.maxVerdict = core.Renew
		res.AcquisitionLockTimeoutMillis = int32(c.cfg.Shares.Settings(group).LockMs)
	}
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			batches := make([]core.Acknowledgement, len(p.AcknowledgementBatches))
			for k, b := range p.AcknowledgementBatches {
				batches[k] = acknowledgement(b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
			}
			acks.add(t.TopicID, p.Partition, batches)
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
	topicIndex := map[kafka.TopicID]int{}
	acks.each(ctx, func(id kafka.TopicID, n kafka.PartitionID, err error) {
		p := kmsg.NewShareAcknowledgeResponseTopicPartition()
		p.Partition = int32(n)
		if code := errcode.CodeOf(err); code != errcode.None {
			p.ErrorCode, p.ErrorMessage = int16(code), shareMessage(err)
			if leader, ok := c.sharedLeader(id, n, code); ok {
				p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = leader.id, leader.epoch
				res.NodeEndpoints = withEndpoint(res.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint(leader.node),
					func(o *kmsg.ShareAcknowledgeResponseNodeEndpoint) *int32 { return &o.NodeID })
			}
		}
		at, ok := topicIndex[id]
		if !ok {
			at = len(res.Topics)
			topicIndex[id] = at
			res.Topics = append(res.Topics, kmsg.ShareAcknowledgeResponseTopic{TopicID: id})
		}
		res.Topics[at].Partitions = append(res.Topics[at].Partitions, p)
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
	renews     bool         // the request is a renewal
	maxVerdict core.AckType // the highest acknowledgement type that the request version supports

	good     []share.Acknowledged
	bad      []shareRejection
	empty    []shareRejection // valid partitions without acknowledgements
	outcomes share.Outcomes
}

func acknowledgement(first, last int64, types []int8) core.Acknowledgement {
	a := core.Acknowledgement{Types: make([]core.AckType, len(types))}
	a.First, a.Last = kafka.Offset(first), kafka.Offset(last)
	for i, t := range types {
		a.Types[i] = core.AckType(t)
	}
	return a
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
			if v < core.Gap || v > a.maxVerdict || v == core.Renew && !a.renews {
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
	var wire *errcode.Error
	if errors.As(err, &wire) {
		text = wire.Message
	}
	if text == "" {
		return nil
	}
	return &text
}

// sharedLeader is the current leader of a partition. It is sent to clients along with a leadership error.
type sharedLeader struct {
	id, epoch int32
	node      kmsg.ShareFetchResponseNodeEndpoint // NodeID is -1 if the client cannot reach the leader
}

// sharedLeader returns the leader to report with a partition's error, and false if there is no error. Errors other than leadership errors report an unknown
// leader. Apache Kafka leaves the fields at zero, but franz-go before 1.22.3 then moves the partition to broker 0 and stops consuming it.
func (c *call) sharedLeader(id kafka.TopicID, n kafka.PartitionID, code errcode.Code) (sharedLeader, bool) {
	out := sharedLeader{id: int32(kafka.NoLeader), epoch: int32(kafka.NoEpoch)}
	out.node.NodeID = -1
	topic := c.cfg.Image().Topic(id)
	if code != errcode.NotLeaderOrFollower && code != errcode.FencedLeaderEpoch || topic == nil || topic.Partition(n) == nil {
		return out, code != errcode.None
	}
	p := c.withCurrentLeader(topic, n, topic.Partition(n))
	out.id, out.epoch = int32(p.Leader), int32(p.LeaderEpoch)
	if b, e, ok := c.alive(p.Leader); ok {
		out.node = kmsg.ShareFetchResponseNodeEndpoint{NodeID: int32(b.ID), Host: e.Host, Port: int32(e.Port), Rack: b.Rack}
	}
	return out, true
}

// withEndpoint appends a broker to the endpoints of a response, unless the broker is already listed or is unreachable.
func withEndpoint[T any](all []T, node T, id func(*T) *int32) []T {
	if *id(&node) < 0 {
		return all
	}
	for i := range all {
		if *id(&all[i]) == *id(&node) {
			return all
		}
	}
	return append(all, node)
}
