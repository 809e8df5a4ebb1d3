package admin

import (
	"cmp"
	"context"
	"encoding/json"
	stderrors "errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/internal/sorting"
	"kvorum/protocol"
)

// askKeepers asks every broker. Those that do not answer, and Apache's, have kept nothing.
func (a Access) askKeepers(ctx context.Context, q protocol.DeletedQuestion, subject string) (*keepers, error) {
	c, err := Connect(ctx, a)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	described, err := c.described(ctx)
	if err != nil {
		return nil, err
	}
	document, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	answers, failed := make([][]storage.Kept, len(described.Brokers)), make([]error, len(described.Brokers))
	var group errgroup.Group
	group.SetLimit(nodesAtOnce)
	for i, b := range described.Brokers {
		group.Go(func() error {
			resp, err := a.askNode(ctx, "broker", kafka.HostPort(b.Host, uint16(b.Port)), protocol.NewDocumentRequest(protocol.KeyDeletedTopics, subject, document))
			if err == nil {
				told := resp.(*protocol.DocumentResponse)
				if err = documentError(told); err == nil {
					err = json.Unmarshal(told.Document, &answers[i])
				}
			}
			failed[i] = err
			return nil
		})
	}
	_ = group.Wait() // each error is in its place
	k := &keepers{access: a}
	for i, b := range described.Brokers {
		k.registered = append(k.registered, kafka.BrokerID(b.NodeID))
		if failed[i] == nil {
			k.answers = append(k.answers, kafka.HostPort(b.Host, uint16(b.Port)))
			k.told = append(k.told, kafka.BrokerID(b.NodeID))
			k.add(kafka.BrokerID(b.NodeID), answers[i])
		}
	}
	if len(k.answers) == 0 {
		return nil, fmt.Errorf("no broker says what it has kept of deleted topics: %w", stderrors.Join(failed...))
	}
	sorting.By(k.topics, func(a, b *DeletedTopic) int { return cmp.Or(cmp.Compare(a.Name, b.Name), a.ID.Compare(b.ID)) })
	for _, t := range k.topics {
		t.judge()
	}
	return k, nil
}

// maxKeptPartitions bounds what is believed of a topic's size.
const maxKeptPartitions = 200_000

func (k *keepers) add(broker kafka.BrokerID, logs []storage.Kept) {
	byID := map[kafka.TopicID]*DeletedTopic{}
	for _, t := range k.topics {
		byID[t.ID] = t
	}
	for _, l := range logs {
		t := byID[l.TopicID]
		if t == nil {
			if l.Partitions <= 0 || l.Partitions > maxKeptPartitions {
				continue
			}
			t = &DeletedTopic{Name: l.Topic, ID: l.TopicID, Partitions: l.Partitions, LeftMs: l.LeftMs, logs: make([][]keptLog, l.Partitions)}
			byID[t.ID], k.topics = t, append(k.topics, t)
		}
		if l.Partition >= 0 && int(l.Partition) < len(t.logs) {
			t.logs[l.Partition] = append(t.logs[l.Partition], keptLog{broker, l})
			t.LeftMs, t.Bytes = min(t.LeftMs, l.LeftMs), t.Bytes+l.Size
		}
	}
}

func (t *DeletedTopic) judge() {
	for i, logs := range t.logs {
		if !slices.ContainsFunc(logs, func(l keptLog) bool { return slices.Contains(l.ISR, l.broker) }) {
			t.Incomplete = append(t.Incomplete, i)
		}
		if slices.ContainsFunc(logs, func(l keptLog) bool { return l.Transactions > 0 && slices.Contains(l.ISR, l.broker) }) {
			t.Transactions = append(t.Transactions, i)
		}
	}
}
