package setaside

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"kvorum/admin/internal/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/broker/storage"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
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

	what                string // names the entries in messages
	listed, unsupported []int32
}

// List queries every broker for its set-aside records. The result is limited to the topics that the
// principal may describe, unless it may describe the cluster. Apache Kafka and earlier releases have no copies.
func List(ctx context.Context, c *conn.Cluster) (Listing, error) {
	return list(ctx, c, protocol.ListSetAside, "set-aside records")
}

func list(ctx context.Context, c *conn.Cluster, action protocol.SetAsideAction, what string) (Listing, error) {
	brokers, err := cluster.Registered(ctx, c)
	if err != nil {
		return Listing{}, err
	}
	copies, failures := make([][]Entry, len(brokers)), make([]error, len(brokers))
	cluster.EachBroker(brokers, func(i int, b *cluster.BrokerInfo) { copies[i], failures[i] = setAsideOn(ctx, c, b, action) })
	l := Listing{Copies: append([]Entry{}, slices.Concat(copies...)...), what: what}
	for i, b := range brokers {
		switch {
		case failures[i] == nil:
			l.listed = append(l.listed, b.ID)
		case errors.Is(failures[i], errUnsupported):
			l.unsupported = append(l.unsupported, b.ID)
		default:
			l.Incomplete = errors.Join(l.Incomplete, fmt.Errorf("broker %d did not list its %s: %w", b.ID, what, failures[i]))
		}
	}
	return l, nil
}

func setAsideOn(ctx context.Context, c *conn.Cluster, b *cluster.BrokerInfo, action protocol.SetAsideAction) (copies []Entry, err error) {
	if serves, err := c.Access.ServesOwn(ctx, b.Address(), conn.ResponseTimeout, protocol.KeySetAsideRecords); !serves {
		return nil, cmp.Or(err, errUnsupported)
	}
	resp, err := requestSetAside(ctx, c, b.Address(), "", protocol.SetAsideQuery{Action: action})
	if resp != nil && errcode.Code(resp.ErrorCode) == errcode.InvalidRequest { // The broker's release does not know the action.
		return nil, errUnsupported
	}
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
		return nil, errors.Join(fmt.Errorf("no broker lists %s with ID %q", cmp.Or(l.what, "set-aside records"), id), l.Incomplete)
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
