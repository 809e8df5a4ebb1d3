package core

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/config"
	"kvorum/internal/kafka"
)

// defaultInterval is the push interval of a client without a subscription. As in Apache Kafka, a subscription can only shorten it.
const defaultInterval = 5 * time.Minute

// allMetrics requests every metric. Java clients and librdkafka understand "*", but franz-go compares it with names like any other prefix. The empty
// prefix matches all names in each of them.
var allMetrics = []string{"*", ""}

// Assignment is the combination of the subscriptions that match one client instance.
type Assignment struct {
	// ID changes when Metrics or Interval changes. Every broker computes the same ID, so a client may push to any broker.
	ID int32
	// Metrics holds the requested name prefixes. It must not be modified.
	Metrics  []string
	Interval time.Duration
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// assign returns the union of the prefixes and the shortest interval of the matching subscriptions (ClientMetricsManager.createClientInstance).
func assign(subscriptions []config.ClientSubscription, id kafka.UUID, c *Client) Assignment {
	a := Assignment{Interval: defaultInterval}
	for _, subscription := range subscriptions {
		if matches(subscription, id, c) {
			a.Metrics, a.Interval = append(a.Metrics, subscription.Metrics...), min(a.Interval, subscription.Interval)
		}
	}
	slices.Sort(a.Metrics)
	a.Metrics = slices.Compact(a.Metrics)
	listed := strings.Join(a.Metrics, ", ")
	if slices.Contains(a.Metrics, "*") {
		a.Metrics, listed = allMetrics, "*"
	}
	// This is Apache Kafka's formula, except that Java lists several prefixes in hash order. A mismatch costs the client one more request.
	sum := crc32.Checksum(fmt.Appendf(nil, "[%s]%d", listed, a.Interval.Milliseconds()), castagnoli)
	for word := range slices.Chunk(id[:], 4) {
		sum ^= binary.BigEndian.Uint32(word)
	}
	a.ID = int32(sum)
	return a
}

func matches(subscription config.ClientSubscription, id kafka.UUID, c *Client) bool {
	for selector, pattern := range subscription.Match {
		if !pattern.MatchString(attribute(selector, id, c)) {
			return false
		}
	}
	return true
}

// attribute returns the value that a selector is matched against (ClientMetricsInstanceMetadata).
func attribute(selector string, id kafka.UUID, c *Client) string {
	switch selector {
	case "client_instance_id":
		return id.String()
	case "client_id":
		return c.ClientID
	case "client_software_name":
		return c.SoftwareName
	case "client_software_version":
		return c.SoftwareVersion
	case "client_source_address":
		return kafka.HostText(c.Address.Addr())
	case "client_source_port":
		return strconv.Itoa(int(c.Address.Port()))
	}
	return ""
}
