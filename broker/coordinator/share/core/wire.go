package core

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// ParseRequest converts a persister request to one operation per partition. It accepts InitializeShareGroupState, ReadShareGroupState,
// WriteShareGroupState, DeleteShareGroupState and ReadShareGroupStateSummary. As in Apache Kafka, it returns no operations if the group ID is empty
// or a topic has no partitions.
func ParseRequest(r kmsg.Request) []Op {
	var all []Op
	group, empty := "", false
	add := func(topic [16]byte, n int, opAt func(i int) Op) {
		empty = empty || n == 0
		for i := range n {
			q := opAt(i)
			q.Group, q.Topic = group, topic
			all = append(all, q)
		}
	}
	switch r := r.(type) {
	case *kmsg.InitializeShareGroupStateRequest:
		group = r.GroupID
		for _, t := range r.Topics {
			add(t.TopicID, len(t.Partitions), func(i int) Op {
				p := &t.Partitions[i]
				return Op{Type: Initialize, Part: Part{Partition: p.Partition}, StateEpoch: p.StateEpoch, Start: kafka.Offset(p.StartOffset)}
			})
		}
	case *kmsg.ReadShareGroupStateRequest:
		group = r.GroupID
		for _, t := range r.Topics {
			add(t.TopicID, len(t.Partitions), func(i int) Op {
				p := &t.Partitions[i]
				return Op{Type: Read, Part: Part{Partition: p.Partition}, LeaderEpoch: p.LeaderEpoch}
			})
		}
	case *kmsg.WriteShareGroupStateRequest:
		group = r.GroupID
		for _, t := range r.Topics {
			add(t.TopicID, len(t.Partitions), func(i int) Op { return writeOf(&t.Partitions[i]) })
		}
	case *kmsg.DeleteShareGroupStateRequest:
		group = r.GroupID
		for _, t := range r.Topics {
			add(t.TopicID, len(t.Partitions), func(i int) Op {
				return Op{Type: Delete, Part: Part{Partition: t.Partitions[i].Partition}}
			})
		}
	case *kmsg.ReadShareGroupStateSummaryRequest:
		group = r.GroupID
		for _, t := range r.Topics {
			add(t.TopicID, len(t.Partitions), func(i int) Op {
				return Op{Type: Summarize, Part: Part{Partition: t.Partitions[i].Partition}}
			})
		}
	}
	if group == "" || empty {
		return nil
	}
	return all
}

func writeOf(p *kmsg.WriteShareGroupStateRequestTopicPartition) Op {
	q := Op{
		Type: Write, Part: Part{Partition: p.Partition}, StateEpoch: p.StateEpoch, LeaderEpoch: p.LeaderEpoch,
		Start: kafka.Offset(p.StartOffset), Complete: p.DeliveryCompleteCount, Batches: make([]Batch, len(p.StateBatches)),
		Writer: writerIn(&p.UnknownTags),
	}
	for i, b := range p.StateBatches {
		q.Batches[i] = Batch{kafka.Offset(b.FirstOffset), kafka.Offset(b.LastOffset), b.DeliveryState, b.DeliveryCount}
	}
	return q
}

// Response builds the response to a request from its operations and their results, which must be in the same order.
func Response(r kmsg.Request, qs []Op, results []Result) kmsg.Response {
	a := r.ResponseKind()
	for i := range qs {
		add(a, &qs[i], &results[i], i == 0 || qs[i].Topic != qs[i-1].Topic)
	}
	return a
}

// add adds one result to a response. first is set if the previous operation was not on the same topic.
func add(a kmsg.Response, q *Op, result *Result, first bool) {
	code, message := encodeError(result.Err)
	switch a := a.(type) {
	case *kmsg.InitializeShareGroupStateResponse:
		t := lastTopic(&a.Topics, first, kmsg.InitializeShareGroupStateResponseTopic{TopicID: q.Topic})
		t.Partitions = append(t.Partitions, kmsg.InitializeShareGroupStateResponseTopicPartition{
			Partition: q.Partition, ErrorCode: code, ErrorMessage: message,
		})
	case *kmsg.WriteShareGroupStateResponse:
		t := lastTopic(&a.Topics, first, kmsg.WriteShareGroupStateResponseTopic{TopicID: q.Topic})
		t.Partitions = append(t.Partitions, kmsg.WriteShareGroupStateResponseTopicPartition{
			Partition: q.Partition, ErrorCode: code, ErrorMessage: message,
		})
	case *kmsg.DeleteShareGroupStateResponse:
		t := lastTopic(&a.Topics, first, kmsg.DeleteShareGroupStateResponseTopic{TopicID: q.Topic})
		t.Partitions = append(t.Partitions, kmsg.DeleteShareGroupStateResponseTopicPartition{
			Partition: q.Partition, ErrorCode: code, ErrorMessage: message,
		})
	case *kmsg.ReadShareGroupStateResponse:
		t := lastTopic(&a.Topics, first, kmsg.ReadShareGroupStateResponseTopic{TopicID: q.Topic})
		t.Partitions = append(t.Partitions, kmsg.ReadShareGroupStateResponseTopicPartition{
			Partition: q.Partition, ErrorCode: code, ErrorMessage: message, StateEpoch: result.StateEpoch, StartOffset: int64(result.Start),
			StateBatches: stateBatches(result.Batches), UnknownTags: result.Writer.tags(),
		})
	case *kmsg.ReadShareGroupStateSummaryResponse:
		t := lastTopic(&a.Topics, first, kmsg.ReadShareGroupStateSummaryResponseTopic{TopicID: q.Topic})
		t.Partitions = append(t.Partitions, kmsg.ReadShareGroupStateSummaryResponseTopicPartition{
			Partition: q.Partition, ErrorCode: code, ErrorMessage: message, StateEpoch: result.StateEpoch, LeaderEpoch: result.LeaderEpoch,
			StartOffset: int64(result.Start), DeliveryCompleteCount: result.Complete,
		})
	}
}

// lastTopic returns the last topic of a response. If start is set, it appends next first.
func lastTopic[T any](topics *[]T, start bool, next T) *T {
	if start {
		*topics = append(*topics, next)
	}
	return &(*topics)[len(*topics)-1]
}

func stateBatches(list []Batch) []kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch {
	all := slices.Grow([]kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch(nil), len(list))
	for _, b := range list {
		all = append(all, kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch{
			FirstOffset: int64(b.First), LastOffset: int64(b.Last), DeliveryState: b.State, DeliveryCount: b.Deliveries,
		})
	}
	return all
}

// encodeError returns the error code and message for a response. Like Apache Kafka, it also sends the default message.
func encodeError(err error) (code int16, message *string) {
	if e, ok := errors.AsType[*errcode.Error](err); ok {
		return int16(e.Code), &e.Message
	}
	return int16(errcode.CodeOf(err)), nil
}

// Request builds a request from operations of one type for one group.
func Request(qs []Op) kmsg.Request {
	switch qs[0].Type {
	case Initialize:
		r := kmsg.NewPtrInitializeShareGroupStateRequest()
		r.GroupID = qs[0].Group
		for i := range qs {
			r.Topics = append(r.Topics, kmsg.InitializeShareGroupStateRequestTopic{TopicID: qs[i].Topic,
				Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{
					Partition: qs[i].Partition, StateEpoch: qs[i].StateEpoch, StartOffset: int64(qs[i].Start),
				}}})
		}
		return r
	case Delete:
		r := kmsg.NewPtrDeleteShareGroupStateRequest()
		r.GroupID = qs[0].Group
		for i := range qs {
			r.Topics = append(r.Topics, kmsg.DeleteShareGroupStateRequestTopic{TopicID: qs[i].Topic,
				Partitions: []kmsg.DeleteShareGroupStateRequestTopicPartition{{Partition: qs[i].Partition}}})
		}
		return r
	case Summarize:
		r := kmsg.NewPtrReadShareGroupStateSummaryRequest()
		r.GroupID = qs[0].Group
		for i := range qs {
			r.Topics = append(r.Topics, kmsg.ReadShareGroupStateSummaryRequestTopic{TopicID: qs[i].Topic,
				Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{{Partition: qs[i].Partition, LeaderEpoch: -1}}})
		}
		return r
	}
	return leadersRequest(qs)
}

// leadersRequest builds the read or write request that partition leaders send.
func leadersRequest(qs []Op) kmsg.Request {
	if qs[0].Type == Read {
		r := kmsg.NewPtrReadShareGroupStateRequest()
		r.GroupID = qs[0].Group
		for i := range qs {
			r.Topics = append(r.Topics, kmsg.ReadShareGroupStateRequestTopic{TopicID: qs[i].Topic,
				Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{{Partition: qs[i].Partition, LeaderEpoch: qs[i].LeaderEpoch}}})
		}
		return r
	}
	r := kmsg.NewPtrWriteShareGroupStateRequest()
	r.GroupID = qs[0].Group
	for i := range qs {
		q := &qs[i]
		p := kmsg.WriteShareGroupStateRequestTopicPartition{
			Partition: q.Partition, StateEpoch: q.StateEpoch, LeaderEpoch: q.LeaderEpoch, StartOffset: int64(q.Start), DeliveryCompleteCount: q.Complete,
			UnknownTags: q.Writer.tags(),
		}
		for _, b := range q.Batches {
			p.StateBatches = append(p.StateBatches, kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{
				FirstOffset: int64(b.First), LastOffset: int64(b.Last), DeliveryState: b.State, DeliveryCount: b.Deliveries,
			})
		}
		r.Topics = append(r.Topics, kmsg.WriteShareGroupStateRequestTopic{
			TopicID: q.Topic, Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{p},
		})
	}
	return r
}

// ParseResponse calls f for each result in the response to a request built by Request.
func ParseResponse(r kmsg.Response, f func(topic kafka.TopicID, partition int32, a Result)) {
	switch r := r.(type) {
	case *kmsg.InitializeShareGroupStateResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				f(t.TopicID, p.Partition, Result{Err: decodeError(p.ErrorCode, p.ErrorMessage)})
			}
		}
	case *kmsg.DeleteShareGroupStateResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				f(t.TopicID, p.Partition, Result{Err: decodeError(p.ErrorCode, p.ErrorMessage)})
			}
		}
	case *kmsg.WriteShareGroupStateResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				f(t.TopicID, p.Partition, Result{Err: decodeError(p.ErrorCode, p.ErrorMessage)})
			}
		}
	case *kmsg.ReadShareGroupStateResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				a := Result{Err: decodeError(p.ErrorCode, p.ErrorMessage), StateEpoch: p.StateEpoch, Start: kafka.Offset(p.StartOffset), Complete: unset}
				a.Writer = writerIn(&p.UnknownTags)
				for _, b := range p.StateBatches {
					a.Batches = append(a.Batches, Batch{kafka.Offset(b.FirstOffset), kafka.Offset(b.LastOffset), b.DeliveryState, b.DeliveryCount})
				}
				f(t.TopicID, p.Partition, a)
			}
		}
	case *kmsg.ReadShareGroupStateSummaryResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				f(t.TopicID, p.Partition, Result{
					Err: decodeError(p.ErrorCode, p.ErrorMessage), StateEpoch: p.StateEpoch, LeaderEpoch: p.LeaderEpoch,
					Start: kafka.Offset(p.StartOffset), Complete: p.DeliveryCompleteCount,
				})
			}
		}
	}
}

// decodeError returns the error in a response, or nil if there is none.
func decodeError(code int16, message *string) error {
	switch c := errcode.Code(code); {
	case c == errcode.None:
		return nil
	case message == nil:
		return c.Err()
	default:
		return errcode.New(c, "%s", *message)
	}
}
