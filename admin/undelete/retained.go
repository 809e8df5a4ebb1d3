package undelete

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"

	"golang.org/x/sync/errgroup"

	"kvorum/admin/advice"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/setaside"
	"kvorum/broker/deletion"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/protocol"
)

var errRetainsNothing = errors.New("a broker does not retain deleted topics")

// noBrokerRetainsError reports a cluster in which no broker retains deleted topics.
type noBrokerRetainsError struct{}

func (noBrokerRetainsError) Error() string {
	return "the brokers do not retain deleted topics, so there is nothing to restore or purge: " +
		"only kvorum brokers retain them, whereas Apache Kafka removes the records when a topic is deleted"
}

// Unwrap returns io.EOF, because callers of DeletedTopics, including the console, recognize an Apache Kafka cluster by that error.
func (noBrokerRetainsError) Unwrap() error { return io.EOF }

// queryRetained queries every broker for its retained topics. Apache Kafka brokers retain nothing.
func queryRetained(ctx context.Context, a conn.Access, q protocol.DeletedTopicsQuery, subject string) (*retainedTopics, error) {
	c, err := conn.Connect(ctx, a)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	described, err := c.Describe(ctx)
	if err != nil {
		return nil, err
	}
	document, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	retained, failed := make([][]deletion.RetainedLog, len(described.Brokers)), make([]error, len(described.Brokers))
	var group errgroup.Group
	group.SetLimit(conn.NodeConcurrency)
	for i, b := range described.Brokers {
		group.Go(func() error {
			address := kafka.HostPort(b.Host, uint16(b.Port))
			a.ExpectBroker(b.NodeID, address)
			if b.IsFenced { // It may be hung, and the query would then use up the whole timeout.
				if _, failed[i] = a.ServesOwn(ctx, address, conn.ResponseTimeout, protocol.KeyDeletedTopics); failed[i] != nil {
					return nil
				}
			}
			resp, err := a.QueryNode(ctx, "broker", address, protocol.NewDocumentRequest(protocol.KeyDeletedTopics, subject, document))
			if err == nil {
				body := resp.(*protocol.DocumentResponse)
				if err = conn.DocumentError(body); err == nil {
					err = jsondoc.Decode(body.Document, &retained[i])
				}
			}
			if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) { // A broker closes the connection if it does not know a request.
				if serves, unknown := a.ServesOwn(ctx, address, conn.ResponseTimeout, protocol.KeyDeletedTopics); unknown == nil && !serves {
					err = errRetainsNothing
				}
			}
			failed[i] = err
			return nil
		})
	}
	_ = group.Wait() // the errors are in failed
	k := &retainedTopics{access: a}
	for i, b := range described.Brokers {
		k.registered = append(k.registered, kafka.BrokerID(b.NodeID))
		if failed[i] == nil {
			k.addresses = append(k.addresses, kafka.HostPort(b.Host, uint16(b.Port)))
			k.responded = append(k.responded, kafka.BrokerID(b.NodeID))
			k.add(kafka.BrokerID(b.NodeID), retained[i])
			if b.IsFenced {
				k.fenced = append(k.fenced, b.NodeID)
			}
		} else if !errors.Is(failed[i], errRetainsNothing) {
			k.unknown = append(k.unknown, b.NodeID)
		}
	}
	if len(k.addresses) == 0 {
		failed = slices.CompactFunc(failed, func(a, b error) bool { return a.Error() == b.Error() }) // all brokers report the same denial
		if len(failed) == 1 && errors.Is(failed[0], errRetainsNothing) {
			return nil, noBrokerRetainsError{}
		}
		return nil, fmt.Errorf("no broker reported its retained topics: %w", errors.Join(failed...))
	}
	slices.SortFunc(k.topics, func(a, b *DeletedTopic) int { return cmp.Or(cmp.Compare(a.Name, b.Name), a.ID.Compare(b.ID)) })
	for _, t := range k.topics {
		t.evaluate()
	}
	return k, nil
}

// maxRetainedPartitions is the largest partition count that is accepted from a broker's report.
const maxRetainedPartitions = 200_000

func (k *retainedTopics) add(broker kafka.BrokerID, logs []deletion.RetainedLog) {
	byID := map[kafka.TopicID]*DeletedTopic{}
	for _, t := range k.topics {
		byID[t.ID] = t
	}
	for _, l := range logs {
		t := byID[l.TopicID]
		if t == nil {
			if l.Partitions <= 0 || l.Partitions > maxRetainedPartitions {
				continue
			}
			t = &DeletedTopic{Name: l.Topic, ID: l.TopicID, Partitions: l.Partitions, LeftMs: l.LeftMs, logs: make([][]retainedLog, l.Partitions)}
			byID[t.ID], k.topics = t, append(k.topics, t)
		}
		if l.Partition >= 0 && int(l.Partition) < len(t.logs) {
			t.logs[l.Partition] = append(t.logs[l.Partition], retainedLog{broker, l})
			t.LeftMs, t.Bytes = min(t.LeftMs, l.LeftMs), t.Bytes+l.Size
		}
	}
}

func (t *DeletedTopic) evaluate() {
	for i, logs := range t.logs {
		if !slices.ContainsFunc(logs, func(l retainedLog) bool { return slices.Contains(l.ISR, l.broker) }) {
			t.Incomplete = append(t.Incomplete, i)
		}
		if slices.ContainsFunc(logs, func(l retainedLog) bool { return l.Transactions > 0 && slices.Contains(l.ISR, l.broker) }) {
			t.Transactions = append(t.Transactions, i)
		}
	}
}

// incomplete returns an error if a broker has not reported what it retains.
func (k *retainedTopics) incomplete() error {
	if len(k.unknown) == 0 {
		return nil
	}
	return advice.Errorf(advice.ShowHealth, "broker %s did not report its retained topics", topicpart.IDList(k.unknown))
}

// checkNameIsUnique returns an error unless t is certain to be the only deleted topic with its name. A topic can have all of its logs on a single broker.
func (k *retainedTopics) checkNameIsUnique(ctx context.Context, t *DeletedTopic) error {
	if err := k.incomplete(); err != nil {
		return err
	}
	if len(k.fenced) > 0 {
		return advice.Errorf(advice.ShowHealth, "broker %s is fenced, and may not know of all deletions", topicpart.IDList(k.fenced))
	}
	c, err := conn.Connect(ctx, k.access)
	if err != nil {
		return err
	}
	defer c.Close()
	strays, err := setaside.ListStrays(ctx, c) // A broker that was down during a deletion lists the logs as strays at first.
	for _, s := range strays.Copies {
		if s.Topic == t.Name && s.TopicID != t.ID {
			return fmt.Errorf("broker %d has a stray log of another topic with that name", s.Broker)
		}
	}
	return cmp.Or(err, strays.Incomplete)
}
