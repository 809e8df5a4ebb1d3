// Package clients lists the clients that are connected to a cluster, and manages client metrics subscriptions (KIP-714).
//
// [List] merges the reports of all brokers. Check the gaps in the [Report] to see whether a broker is missing from it.
package clients

import (
	"context"
	"errors"
	"slices"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/internal/kafka"
	documents "kvorum/protocol/clients"
)

// These types are documented in package protocol/clients.
type (
	// Client is the connections and telemetry instances that have the same Identity. See [kvorum/protocol/clients.Client].
	Client = documents.Client
	// Identity is the client ID, principal, host and software of a Client. See [kvorum/protocol/clients.Identity].
	Identity = documents.Identity
	// Filter selects clients by their Identity. See [kvorum/protocol/clients.Filter].
	Filter = documents.Filter
	// Activity counts requests, errors, bytes, latency and throttle time. See [kvorum/protocol/clients.Activity].
	Activity = documents.Activity
	// Details lists the connections, APIs, errors and instances of a Client. See [kvorum/protocol/clients.Details].
	Details = documents.Details
	// Instance is a client instance with its latest pushed metrics. See [kvorum/protocol/clients.Instance].
	Instance = documents.Instance
)

// RecentPeriod is the period that Client.Recent covers.
const RecentPeriod = documents.RecentPeriod

// ErrNotSupported is returned if no broker can report its clients.
var ErrNotSupported = errors.New("the brokers do not report their clients: they run Apache Kafka or an older release of kvorum")

// Selection specifies the clients to report.
type Selection struct {
	Filter
	// Brokers lists the brokers to query. If it is empty, all registered brokers are queried.
	Brokers []int32
}

// Report holds the clients of a cluster. Callers must show its Gaps together with its Clients.
type Report struct {
	// Clients is sorted by Identity.
	Clients []Client `json:"clients"`
	// Complete is set if there are no Gaps.
	Complete bool  `json:"complete"`
	Gaps     []Gap `json:"gaps"`
	// InternalConnections is the number of connections between nodes that are hidden, because Filter.Internal is not set.
	InternalConnections int `json:"hidden_internal_connections"`
}

// Gap is a broker whose clients are missing from a Report, in whole or in part.
type Gap struct {
	Broker int32   `json:"broker"`
	Kind   GapKind `json:"kind"`
	// Message is a sentence without a final period. It names the broker.
	Message string `json:"message"`
}

// GapKind is the reason for a Gap.
type GapKind string

// The reasons for a Gap.
const (
	GapFailed      GapKind = "failed"      // the broker did not respond, or returned an error
	GapUnsupported GapKind = "unsupported" // the broker runs Apache Kafka or an older release
	GapTruncated   GapKind = "truncated"   // the broker has more matching clients than a response can hold
)

// List returns the selected clients without their Details. It requires DESCRIBE_CONFIGS on the cluster. It fails only if no broker reports its
// clients.
func List(ctx context.Context, c connection.Cluster, s Selection) (*Report, error) {
	return query(ctx, conn.Of(c), s.Brokers, documents.Query{Filter: s.Filter})
}

// Describe is like List for one client, with its Details. The report has no clients if that client is not connected.
func Describe(ctx context.Context, c connection.Cluster, id Identity) (*Report, error) {
	return query(ctx, conn.Of(c), nil, documents.Query{Filter: Filter{Internal: true}, Client: &id, Details: true})
}

// Find is like Describe for the selected clients whose client ID is name. If there are none and name is a client instance ID, it returns the client that
// the instance belongs to, without that client's other instances.
func Find(ctx context.Context, c connection.Cluster, name string, s Selection) (*Report, error) {
	report, err := query(ctx, conn.Of(c), s.Brokers, documents.Query{Filter: s.Filter, ClientID: &name, Details: true})
	instance, invalid := kafka.ParseUUID(name)
	if err != nil || len(report.Clients) > 0 || invalid != nil || instance.IsZero() {
		return report, err
	}
	// Only the brokers that the instance has pushed to know its ID. The others know its connections by their identity.
	q := documents.Query{Filter: s.Filter, Instance: instance}
	if report, err = query(ctx, conn.Of(c), s.Brokers, q); err != nil || len(report.Clients) == 0 {
		return report, err
	}
	latest := slices.MaxFunc(report.Clients, func(a, b Client) int { return a.LastPushAt.Compare(b.LastPushAt) })
	q.Client, q.Details = &latest.Identity, true
	return query(ctx, conn.Of(c), s.Brokers, q)
}
