package setaside

import (
	"context"
	"fmt"
	"slices"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/protocol"
)

// ListStrays is like [List] for stray logs, which are partition directories that a broker keeps but does not serve. Every entry has Stray set. [Delete],
// [Copy] and [Export] accept the entries.
func ListStrays(ctx context.Context, c connection.Cluster) (Listing, error) {
	l, err := list(ctx, conn.Of(c), protocol.ListStrays, "stray logs")
	l.Copies = slices.DeleteFunc(l.Copies, func(a Entry) bool { return a.Stray == nil })
	return l, err
}

// Listed returns the brokers that have returned a list.
func (l Listing) Listed() []int32 { return l.listed }

// Unsupported returns an error that names the brokers that cannot list their entries, or nil if there are none.
func (l Listing) Unsupported() error {
	if len(l.unsupported) == 0 {
		return nil
	}
	return fmt.Errorf("brokers %v run Apache Kafka or an earlier kvorum release", l.unsupported)
}

// Address returns the address of the entry's broker.
func (a Entry) Address() string { return a.address }

// PrepareAdoption makes the brokers use stray logs when their topic is created again. It requires ALTER on the cluster.
//
// Unstable: PrepareAdoption is exported only for kvorum's own packages.
func PrepareAdoption(ctx context.Context, c *conn.Cluster, topic string, logs []Entry) error {
	byBroker := map[string][]string{}
	for _, a := range logs {
		byBroker[a.address] = append(byBroker[a.address], a.ID)
	}
	for address, all := range byBroker {
		for ids := range slices.Chunk(all, maxPrepared) {
			if _, err := conn.RequestSetAside(ctx, c, address, topic, protocol.SetAsideQuery{Action: protocol.PrepareAdoption, IDs: ids}); err != nil {
				return fmt.Errorf("prepare the stray logs on broker %s: %w", address, err)
			}
		}
	}
	return nil
}

// maxPrepared limits the strays in one request, because the broker fsyncs a file for each.
const maxPrepared = 100
