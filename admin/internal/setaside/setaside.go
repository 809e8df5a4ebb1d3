package setaside

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"kvorum/admin/internal/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/broker/storage"
	"kvorum/protocol"
)

// Entry is one broker's copy of records that it truncated although they may have been committed.
// Copies with the same ID hold the same records.
type Entry struct {
	Broker int32 `json:"broker"`
	storage.SetAside

	address string
}

// Listing is the result of List.
type Listing struct {
	// Copies are ordered by broker, and then by age.
	Copies []Entry
	// Incomplete names the brokers that could not be queried. It is nil if all of them responded.
	Incomplete error
}

// List queries every broker for its set-aside records. The result is limited to the topics that the
// principal may describe, unless it may describe the cluster. Apache Kafka and earlier releases have no copies.
func List(ctx context.Context, c *conn.Cluster) (Listing, error) {
	brokers, err := cluster.Registered(ctx, c)
	if err != nil {
		return Listing{}, err
	}
	copies, failures := make([][]Entry, len(brokers)), make([]error, len(brokers))
	cluster.EachBroker(brokers, func(i int, b *cluster.BrokerInfo) {
		if copies[i], failures[i] = setAsideOn(ctx, c, b); failures[i] != nil {
			failures[i] = fmt.Errorf("broker %d did not list its set-aside records: %w", b.ID, failures[i])
		}
	})
	return Listing{Copies: append([]Entry{}, slices.Concat(copies...)...), Incomplete: errors.Join(failures...)}, nil
}

func setAsideOn(ctx context.Context, c *conn.Cluster, b *cluster.BrokerInfo) (copies []Entry, err error) {
	if serves, err := c.Access.ServesOwn(ctx, b.Address(), conn.ResponseTimeout, protocol.KeySetAsideRecords); !serves {
		return nil, err
	}
	resp, err := requestSetAside(ctx, c, b.Address(), "", protocol.SetAsideQuery{Action: protocol.ListSetAside})
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(resp.Document, &copies); err != nil {
		return nil, err
	}
	for i := range copies {
		copies[i].Broker, copies[i].address = b.ID, b.Address()
	}
	return copies, nil
}

// WithID returns the copies that have an ID. It fails if there are none.
func (l Listing) WithID(id string) ([]Entry, error) {
	found := slices.DeleteFunc(slices.Clone(l.Copies), func(a Entry) bool { return a.ID != id })
	if len(found) == 0 {
		return nil, errors.Join(fmt.Errorf("no broker lists set-aside records with ID %q", id), l.Incomplete)
	}
	return found, nil
}

// Delete permanently deletes a copy that List returned. It requires DELETE on the topic.
func Delete(ctx context.Context, c *conn.Cluster, a Entry) error {
	if _, err := requestSetAside(ctx, c, a.address, a.ID, protocol.SetAsideQuery{Action: protocol.DeleteSetAside, ID: a.ID}); err != nil {
		return fmt.Errorf("delete set-aside records %s on broker %d: %w", a.ID, a.Broker, err)
	}
	return nil
}

func requestSetAside(ctx context.Context, c *conn.Cluster, address, subject string, q protocol.SetAsideQuery) (*protocol.DocumentResponse, error) {
	document, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	body, err := c.Access.QueryNode(ctx, "broker", address, protocol.NewDocumentRequest(protocol.KeySetAsideRecords, subject, document))
	if err != nil {
		return nil, err
	}
	resp := body.(*protocol.DocumentResponse)
	return resp, conn.DocumentError(resp)
}
