package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/storage"
	"kvorum/protocol"
)

// SetAside is one broker's copy of records that it truncated although they may have been committed.
// Copies with the same ID hold the same records.
type SetAside struct {
	Broker int32 `json:"broker"`
	storage.SetAside

	address string
}

// SetAsideList is the result of ListSetAside.
type SetAsideList struct {
	// Copies are ordered by broker, and then by age.
	Copies []SetAside
	// Incomplete names the brokers that could not be queried. It is nil if all of them responded.
	Incomplete error
}

// ListSetAside queries every broker for its set-aside records. The result is limited to the topics that the
// principal may describe, unless it may describe the cluster. Apache Kafka and earlier releases have no copies.
func (c *Cluster) ListSetAside(ctx context.Context) (SetAsideList, error) {
	brokers, err := c.registered(ctx)
	if err != nil {
		return SetAsideList{}, err
	}
	copies, failures := make([][]SetAside, len(brokers)), make([]error, len(brokers))
	eachBroker(brokers, func(i int, b *BrokerInfo) {
		if copies[i], failures[i] = c.setAsideOn(ctx, b); failures[i] != nil {
			failures[i] = fmt.Errorf("broker %d did not list its set-aside records: %w", b.ID, failures[i])
		}
	})
	return SetAsideList{Copies: append([]SetAside{}, slices.Concat(copies...)...), Incomplete: errors.Join(failures...)}, nil
}

func (c *Cluster) setAsideOn(ctx context.Context, b *BrokerInfo) (copies []SetAside, err error) {
	if serves, err := c.access.servesOwn(ctx, b.address(), responseTimeout, protocol.KeySetAsideRecords); !serves {
		return nil, err
	}
	resp, err := c.requestSetAside(ctx, b.address(), "", protocol.SetAsideQuery{Action: protocol.ListSetAside})
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(resp.Document, &copies); err != nil {
		return nil, err
	}
	for i := range copies {
		copies[i].Broker, copies[i].address = b.ID, b.address()
	}
	return copies, nil
}

// WithID returns the copies that have an ID. It fails if there are none.
func (l SetAsideList) WithID(id string) ([]SetAside, error) {
	found := slices.DeleteFunc(slices.Clone(l.Copies), func(a SetAside) bool { return a.ID != id })
	if len(found) == 0 {
		return nil, errors.Join(fmt.Errorf("no broker lists set-aside records with ID %q", id), l.Incomplete)
	}
	return found, nil
}

// DeleteSetAside permanently deletes a copy that ListSetAside returned. It requires DELETE on the topic.
func (c *Cluster) DeleteSetAside(ctx context.Context, a SetAside) error {
	if _, err := c.requestSetAside(ctx, a.address, a.ID, protocol.SetAsideQuery{Action: protocol.DeleteSetAside, ID: a.ID}); err != nil {
		return fmt.Errorf("delete set-aside records %s on broker %d: %w", a.ID, a.Broker, err)
	}
	return nil
}

func (c *Cluster) requestSetAside(ctx context.Context, address, subject string, q protocol.SetAsideQuery) (*protocol.DocumentResponse, error) {
	document, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	body, err := c.access.queryNode(ctx, "broker", address, protocol.NewDocumentRequest(protocol.KeySetAsideRecords, subject, document))
	if err != nil {
		return nil, err
	}
	resp := body.(*protocol.DocumentResponse)
	return resp, documentError(resp)
}
