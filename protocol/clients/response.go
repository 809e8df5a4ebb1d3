package clients

import (
	"time"

	"kvorum/internal/kafka"
)

// RecentPeriod is the period that recent figures cover. They are counted by the minute, so they include up to one minute more.
const RecentPeriod = 5 * time.Minute

// Response is the document of a DescribeClients response.
type Response struct {
	Clients []Client `json:"clients"`
	// Omitted is the number of selected clients that exceed the limits of the response. The clients with the fewest recent errors, the least throttle time
	// and the fewest requests are omitted first.
	Omitted int `json:"omitted,omitempty"`
	// InternalConnections is the number of connections from other nodes that match the query, but are hidden because it does not set Internal.
	InternalConnections int `json:"internal_connections,omitempty"`
}

// Client is the open connections and the telemetry instances that have the same Identity. Closed connections do not count toward any figure. A client
// has no connections if it has disconnected, but a broker still retains its latest push.
type Client struct {
	Identity
	// Internal is set if the client is a node of the cluster.
	Internal bool `json:"internal,omitempty"`
	// Brokers lists the brokers that reported the client, in ascending order.
	Brokers     []int32 `json:"brokers"`
	Connections int     `json:"connections"`
	// ConnectedAt is when the oldest connection was opened.
	ConnectedAt   time.Time `json:"connected_at,omitzero"`
	LastRequestAt time.Time `json:"last_request_at,omitzero"`
	// Recent covers the last RecentPeriod. Total covers each connection since it was opened.
	Recent Activity `json:"recent"`
	Total  Activity `json:"total"`
	// LastPushAt is when an instance of the client last pushed metrics. It is zero if no broker retains a push.
	LastPushAt time.Time `json:"last_push_at,omitzero"`
	// Pushed summarizes that push.
	Pushed  Summary  `json:"pushed,omitzero"`
	Details *Details `json:"details,omitempty"`
}

// Summary holds the figures of a push that most client libraries have in common. Unlike an Activity, they are measured by the client, so the latency
// includes the network and long polls. A nil field was not pushed.
type Summary struct {
	LatencyAvgMs  *float64 `json:"latency_avg_ms,omitempty"`
	LatencyMaxMs  *float64 `json:"latency_max_ms,omitempty"`
	ThrottleAvgMs *float64 `json:"throttle_avg_ms,omitempty"`
	ThrottleMaxMs *float64 `json:"throttle_max_ms,omitempty"`
	// Errors counts failed records and rebalances, and Retries counts records that were sent again, over all pushes to the reporting broker.
	Errors  *float64 `json:"errors,omitempty"`
	Retries *float64 `json:"retries,omitempty"`
}

// Activity counts the requests that a broker has completed.
type Activity struct {
	Requests int64 `json:"requests"`
	// Failed is the number of responses with at least one error code, for the whole request or for a part of it, such as a partition.
	Failed int64 `json:"failed"`
	// BytesIn is the size of the requests, and BytesOut the size of the responses.
	BytesIn  int64 `json:"bytes_in"`
	BytesOut int64 `json:"bytes_out"`
	// LatencySumMicros and LatencyMaxMicros measure the time from the arrival of a request until its response is written. They exclude the time that a
	// request itself asks to wait, as in a long poll, the wait for earlier requests on the connection, and throttle time.
	LatencySumMicros int64 `json:"latency_sum_us"`
	LatencyMaxMicros int64 `json:"latency_max_us"`
	// ThrottleMicros is the sum of the throttle times that quotas imposed.
	ThrottleMicros int64 `json:"throttle_us"`
}

// MeanLatency returns the average latency, or 0 if there are no requests.
func (a Activity) MeanLatency() time.Duration {
	return time.Duration(a.LatencySumMicros/max(a.Requests, 1)) * time.Microsecond
}

// MaxLatency returns the highest latency.
func (a Activity) MaxLatency() time.Duration {
	return time.Duration(a.LatencyMaxMicros) * time.Microsecond
}

// Throttle returns the sum of the throttle times.
func (a Activity) Throttle() time.Duration { return time.Duration(a.ThrottleMicros) * time.Microsecond }

// Details breaks down the figures of a client. APIs and Errors cover each connection since it was opened.
type Details struct {
	// Connections is sorted by broker and address.
	Connections []Connection `json:"connections"`
	// APIs is sorted by name and version.
	APIs []API `json:"apis"`
	// Errors is sorted by API and error name.
	Errors []Error `json:"errors"`
	// Instances is sorted by the time of the latest push, latest first.
	Instances []Instance `json:"instances"`

	// OmittedConnections and OmittedInstances count the entries that exceed a limit on a broker, such as MaxConnections. Omitted connections still count
	// toward all other figures.
	OmittedConnections int `json:"omitted_connections,omitempty"`
	OmittedInstances   int `json:"omitted_instances,omitempty"`
	// OtherRequests and OtherErrors count what is missing from APIs and Errors, because a connection tracks only the entries that it used most recently.
	OtherRequests int64 `json:"other_requests,omitempty"`
	OtherErrors   int64 `json:"other_errors,omitempty"`
}

// Connection is one open connection of a client.
type Connection struct {
	Broker   int32  `json:"broker"`
	Listener string `json:"listener"`
	// Address is the client's IP address and port.
	Address       string    `json:"address"`
	ConnectedAt   time.Time `json:"connected_at"`
	LastRequestAt time.Time `json:"last_request_at,omitzero"`
	Recent        Activity  `json:"recent"`
	Total         Activity  `json:"total"`
}

// API counts the requests of one version of an API.
type API struct {
	Name     string   `json:"name"`
	Version  int16    `json:"version"`
	Activity Activity `json:"total"`
}

// Error counts an error code in the responses of one API. A response counts once for each partition or other part that has the code.
type Error struct {
	API    string    `json:"api"`
	Name   string    `json:"name"` // such as NOT_LEADER_OR_FOLLOWER
	Count  int64     `json:"count"`
	LastAt time.Time `json:"last_at"`
}

// Instance is a client instance that has requested its telemetry subscription (KIP-714).
type Instance struct {
	ID kafka.UUID `json:"id"`
	// Broker is the broker that reported the instance.
	Broker int32 `json:"broker"`
	// Subscribed is set if a subscription asked the instance for metrics when it last checked.
	Subscribed bool  `json:"subscribed"`
	IntervalMs int64 `json:"interval_ms"`
	// PushedAt is zero if the instance has not pushed metrics.
	PushedAt time.Time `json:"pushed_at,omitzero"`
	// Terminated is set if the instance announced its shutdown with the latest push.
	Terminated bool `json:"terminated,omitempty"`
	// Error is the name of the error with which the broker rejected the latest telemetry request.
	Error   string  `json:"error,omitempty"`
	Summary Summary `json:"summary,omitzero"`
	// Resource holds the attributes that apply to all metrics, such as the group ID.
	Resource map[string]string `json:"resource,omitempty"`
	// Metrics holds the data points of the latest push, sorted by name and attributes. OmittedMetrics counts the other data points, which exceed a limit or
	// belong to a topic that the requesting principal may not describe.
	Metrics        []Metric `json:"metrics"`
	OmittedMetrics int      `json:"omitted_metrics,omitempty"`
}

// Metric is a data point that a client pushed.
type Metric struct {
	Name       string            `json:"name"`
	Attributes map[string]string `json:"attributes,omitempty"`
	// Type is "gauge", "cumulative" for a sum since the client started, or "delta" for a sum since the previous push.
	Type  string  `json:"type"`
	Value float64 `json:"value"`
	Unit  string  `json:"unit,omitempty"`
}
