// Package losses manages the known losses of committed records and audit events, which fail a health check. Call [List] to review them, [Accept] to bring
// back the partitions that a loss keeps offline, and [Clear] once the applications have dealt with a loss.
package losses

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/internal/clock"
	"kvorum/protocol"
	"kvorum/protocol/loss"
)

// Entry is a known loss.
type Entry struct {
	loss.Loss
	// KeptBy is the broker that keeps the loss because no controller has recorded it, or nil if the loss is in the metadata log.
	KeptBy *int32 `json:"kept_by,omitempty"`

	address string // of KeptBy
}

// Unaccepted reports whether the loss keeps its partition offline.
func (e Entry) Unaccepted() bool { return e.Cause.Unaccepted() }

// List returns the losses in the metadata log and those that running brokers keep, ordered by topic and partition. If a node does not respond, it returns
// the other nodes' losses together with an error.
func List(ctx context.Context, cl connection.Cluster) ([]Entry, error) {
	c := conn.Of(cl)
	brokers, err := cluster.Registered(ctx, cl)
	if err != nil {
		return nil, err
	}
	// The brokers come first, so that a loss which a broker hands to the controller in the meantime is not missed.
	found, failures := make([][]Entry, len(brokers)), make([]error, len(brokers))
	conn.EachBroker(brokers, func(i int, b *cluster.BrokerInfo) {
		if b.Answers() {
			found[i], _, failures[i] = listOfBroker(ctx, c, b, Entry{KeptBy: new(b.ID), address: b.Address()}, loss.Query{Kept: true})
		}
	})
	recorded, err := listRecorded(ctx, c)
	if errors.Is(err, conn.ErrNotServed) {
		recorded, err = listReplicated(ctx, c, brokers)
	}
	if err != nil {
		failures = append(failures, fmt.Errorf("the losses in the metadata log were not listed: %w", err))
	}
	all := append([]Entry{}, slices.Concat(recorded, slices.Concat(found...))...)
	slices.SortStableFunc(all, func(a, b Entry) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Node, b.Node))
	})
	return all, errors.Join(failures...)
}

// listRecorded returns the losses in the metadata log.
func listRecorded(ctx context.Context, c *conn.Cluster) ([]Entry, error) {
	client := conn.ControllerClient{Cluster: c, Key: protocol.KeyDescribeLosses}
	return pages(Entry{}, loss.Query{}, func(q loss.Query, page *loss.Page) error { return client.Query(ctx, "", q, page) })
}

// listReplicated returns the losses in the metadata log of the first broker that can list them. Apache Kafka and earlier releases cannot.
func listReplicated(ctx context.Context, c *conn.Cluster, brokers []cluster.BrokerInfo) (_ []Entry, failed error) {
	for i := range brokers {
		if b := &brokers[i]; b.Answers() {
			all, serves, err := listOfBroker(ctx, c, b, Entry{}, loss.Query{Local: true})
			if serves && err == nil {
				return all, nil
			}
			failed = cmp.Or(failed, err)
		}
	}
	return nil, failed
}

// listOfBroker returns the losses that a broker lists itself. serves is false for Apache Kafka and earlier releases, which keep none.
func listOfBroker(ctx context.Context, c *conn.Cluster, b *cluster.BrokerInfo, template Entry, first loss.Query) (all []Entry, serves bool, err error) {
	api := conn.BrokerAPI{Key: protocol.KeyDescribeLosses, Unsupported: errKeepsNoLosses}
	all, err = pages(template, first, func(q loss.Query, page *loss.Page) error { return api.Query(ctx, c.Access, b.Address(), q, page) })
	switch {
	case errors.Is(err, errKeepsNoLosses):
		return nil, false, nil
	case err != nil:
		return nil, true, fmt.Errorf("broker %d did not list its losses: %w", b.ID, err)
	}
	return all, true, nil
}

var errKeepsNoLosses = errors.New("the broker runs Apache Kafka or an earlier release of kvorum")

// pages reads all pages of one node. Each entry is a copy of template.
func pages(template Entry, q loss.Query, query func(loss.Query, *loss.Page) error) (all []Entry, _ error) {
	for {
		var page loss.Page
		if err := query(q, &page); err != nil {
			return nil, err
		}
		for _, template.Loss = range page.Losses {
			if template.String() <= q.After {
				return nil, fmt.Errorf("the list does not continue after %s", q.After)
			}
			q.After = template.String()
			if template.Overtaken {
				template.Cause = template.Cause.AfterElection()
			}
			all = append(all, template)
		}
		if !page.More || len(page.Losses) == 0 {
			return all, nil
		}
	}
}

// acceptPollInterval is the interval at which Accept checks for the elections.
const acceptPollInterval = 200 * time.Millisecond

// Accept lets the partitions that the entries keep offline continue with their best logs, and waits for their leaders. The lost offsets are used again, and
// each loss stays recorded until it is cleared. No replica is given up, so the wait fails if an election needs a broker that has stopped.
func Accept(ctx context.Context, cl connection.Cluster, entries []Entry) error {
	c, accepted := conn.Of(cl), map[loss.Key]bool{}
	if err := alter(ctx, c, loss.AcceptSubject, entries); err != nil {
		return err
	}
	for _, e := range entries {
		accepted[e.Key] = true
	}
	for remaining, deadline := len(entries)+1, (time.Time{}); clock.Sleep(ctx, acceptPollInterval); {
		recorded, err := listRecorded(ctx, c)
		if err != nil {
			return err
		}
		offline := slices.DeleteFunc(recorded, func(e Entry) bool { return !e.Unaccepted() || !accepted[e.Key] })
		switch {
		case len(offline) == 0:
			return nil
		case len(offline) < remaining:
			remaining, deadline = len(offline), time.Now().Add(acceptTimeout)
		case time.Now().After(deadline):
			return fmt.Errorf("the losses are accepted, but %d of the partitions, such as %s, still have no leader; a health check explains why",
				len(offline), offline[0].Subject())
		}
	}
	return ctx.Err()
}

// acceptTimeout is how long Accept waits for the next election.
const acceptTimeout = 30 * time.Second

// Clear removes entries that List returned. It fails if one is unaccepted or has grown since. After an error, some of the entries may have been removed.
func Clear(ctx context.Context, c connection.Cluster, entries []Entry) error {
	return alter(ctx, conn.Of(c), loss.ClearSubject, entries)
}

func alter(ctx context.Context, c *conn.Cluster, action string, entries []Entry) error {
	byAddress := map[string][]loss.Loss{}
	for _, e := range entries {
		if e.Overtaken { // The table has the entry under the cause that it had before the election.
			e.Cause = e.Cause.BeforeElection()
		}
		byAddress[e.address] = append(byAddress[e.address], e.Loss)
	}
	client := conn.ControllerClient{Cluster: c, Key: protocol.KeyAlterLosses}
	broker := conn.BrokerAPI{Key: protocol.KeyAlterLosses, Subject: action, Unsupported: errKeepsNoLosses}
	for address, all := range byAddress {
		for batch := range slices.Chunk(all, loss.MaxPerRequest) {
			var err error
			if address == "" {
				err = client.Query(ctx, action, loss.Change{Losses: batch}, nil)
			} else {
				err = broker.Query(ctx, c.Access, address, loss.Change{Kept: true, Losses: batch}, new(struct{}))
			}
			if err != nil {
				return fmt.Errorf("%s losses: %w", action, err)
			}
		}
	}
	return nil
}
