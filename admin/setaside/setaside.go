package setaside

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/broker/deletion"
	"kvorum/protocol"
)

// Entry is one broker's copy of records that it truncated although they may have been committed.
// Copies with the same ID hold the same records.
type Entry struct {
	Broker int32 `json:"broker"`
	deletion.SetAside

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
func List(ctx context.Context, c connection.Cluster) (Listing, error) {
	return list(ctx, conn.Of(c), protocol.ListSetAside, "set-aside records")
}

func list(ctx context.Context, c *conn.Cluster, action protocol.SetAsideAction, what string) (Listing, error) {
	brokers, err := cluster.Registered(ctx, c)
	if err != nil {
		return Listing{}, err
	}
	copies, failures := make([][]Entry, len(brokers)), make([]error, len(brokers))
	conn.EachBroker(brokers, func(i int, b *cluster.BrokerInfo) {
		var found []deletion.SetAside
		found, failures[i] = conn.SetAsideOn(ctx, c, b.Address(), action)
		for _, a := range found {
			copies[i] = append(copies[i], Entry{Broker: b.ID, SetAside: a, address: b.Address()})
		}
	})
	l := Listing{Copies: append([]Entry{}, slices.Concat(copies...)...), what: what}
	for i, b := range brokers {
		switch {
		case failures[i] == nil:
			l.listed = append(l.listed, b.ID)
		case errors.Is(failures[i], conn.ErrSetAsideUnsupported):
			l.unsupported = append(l.unsupported, b.ID)
		default:
			l.Incomplete = errors.Join(l.Incomplete, fmt.Errorf("broker %d did not list its %s: %w", b.ID, what, failures[i]))
		}
	}
	return l, nil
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
func Delete(ctx context.Context, c connection.Cluster, a Entry) error {
	if _, err := conn.RequestSetAside(ctx, conn.Of(c), a.address, a.ID, protocol.SetAsideQuery{Action: protocol.DeleteSetAside, ID: a.ID}); err != nil {
		return fmt.Errorf("delete %s on broker %d: %w", a.label(), a.Broker, err)
	}
	return nil
}

// label names the entry in errors.
func (a Entry) label() string {
	if a.Stray != nil {
		return "stray log " + a.ID
	}
	return "set-aside records " + a.ID
}
