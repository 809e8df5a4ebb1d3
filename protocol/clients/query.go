// Package clients defines the JSON documents of DescribeClients, a kvorum-specific request. Each broker reports the clients that are connected to it,
// and package admin/clients merges the responses.
//
//kvorum:pure
package clients

import (
	"fmt"
	"hash/crc32"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/internal/printable"
)

// The limits of a request and its response. A broker counts what it omits, so a caller can always tell that a response is incomplete.
const (
	// MaxResponseBytes is the maximum size of the clients in the response's document. A client without details takes about 600 bytes.
	MaxResponseBytes = 15 << 20
	// MaxDetailedClients is the maximum number of clients in a response with details.
	MaxDetailedClients = 50
	// MaxConnections is the maximum number of connections in the details of one client.
	MaxConnections = 100
	// MaxInstances is the maximum number of instances in the details of one client.
	MaxInstances = 10
	// MaxTextBytes is the maximum length of a name in an Identity.
	MaxTextBytes = 512
)

// Query is the document of a DescribeClients request. A client is reported if it meets all conditions that are set.
type Query struct {
	Filter
	// ClientID selects the clients with exactly this client ID, which may be empty.
	ClientID *string `json:"exact_client_id,omitempty"`
	// Client selects one client.
	Client *Identity `json:"client,omitempty"`
	// Instance limits the reported instances to one. Without Client, it also selects the client that the instance belongs to.
	Instance kafka.UUID `json:"instance,omitzero"`
	// Details requests Client.Details.
	Details bool `json:"details,omitempty"`
}

// Selects reports whether id meets the conditions of q. It does not consider Instance and Internal.
func (q *Query) Selects(id Identity) bool {
	return (q.Client == nil || *q.Client == id) && (q.ClientID == nil || Text(*q.ClientID) == id.ClientID) &&
		matches(q.Principal, id.Principal) && matches(q.Filter.ClientID, id.ClientID) && matches(q.Host, id.Host) &&
		matches(q.Software, id.Software) && matches(q.SoftwareVersion, id.SoftwareVersion)
}

// Filter selects clients by the fields of their Identity. An empty field matches any value. A field that ends with * matches a prefix, and any other
// field must match exactly.
type Filter struct {
	Principal       string `json:"principal,omitempty"`
	ClientID        string `json:"client_id,omitempty"`
	Host            string `json:"host,omitempty"`
	Software        string `json:"software,omitempty"`
	SoftwareVersion string `json:"software_version,omitempty"`
	// Internal includes the connections of the cluster's own nodes.
	Internal bool `json:"internal,omitempty"`
}

func matches(pattern, text string) bool {
	if prefix, ok := strings.CutSuffix(pattern, "*"); ok || pattern == "" {
		return len(prefix) <= len(text) && strings.HasPrefix(text, printable.Escape(prefix))
	}
	return Text(pattern) == text
}

// Identity is what the connections of one client have in common, on all brokers. The Kafka protocol does not identify a process, so processes on one
// host that agree in all fields count as one client. All fields have passed through Text.
type Identity struct {
	ClientID string `json:"client_id"`
	// Principal has the form User:NAME. It is empty for connections that have not completed authentication.
	Principal string `json:"principal"`
	// Host is the source IP address.
	Host string `json:"host"`
	// Software and SoftwareVersion are empty if the client library does not report them (KIP-511).
	Software        string `json:"software"`
	SoftwareVersion string `json:"software_version"`
}

// Text returns the form in which a name that a client chose is reported: valid UTF-8 with control characters escaped, in at most MaxTextBytes. A longer
// name is truncated and ends with a checksum, which keeps different names apart. Text does not change its own result, so a reported name can be used
// in a query.
func Text(name string) string {
	text := printable.Escape(name[:min(len(name), MaxTextBytes+1)])
	if len(text) <= MaxTextBytes {
		return text
	}
	suffix := fmt.Sprintf("...%08x", crc32.ChecksumIEEE([]byte(name)))
	return strings.ToValidUTF8(text[:MaxTextBytes-len(suffix)], "") + suffix
}
