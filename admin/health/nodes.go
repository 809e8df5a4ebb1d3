package health

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
)

// NodeState is the status that a node reports on its kvorum.metrics.listener.
type NodeState struct {
	Address string       `json:"address"`
	ID      kafka.NodeID `json:"node"`
	Roles   []string     `json:"roles,omitempty"`
	// Reached reports whether the node responded. If it did not, Error has the reason and the other fields are unset.
	Reached bool   `json:"reached"`
	Error   string `json:"error,omitempty"`
	// Alive reports whether the node's event loops are running, and Ready reports whether it is fully operational. Reasons explains a false value.
	// Active is set for the active controller.
	Alive   bool     `json:"alive"`
	Ready   bool     `json:"ready"`
	Active  bool     `json:"active"`
	Reasons []string `json:"reasons,omitempty"`
	// MetadataOffset is the last metadata log offset that the node has applied. Behind is its lag relative to the most advanced of the queried nodes.
	MetadataOffset kafka.Offset `json:"metadata_offset"`
	Behind         int64        `json:"behind"`
	// ResidentBytes is the process's RSS, and OpenFiles is its number of file descriptors. They are -1 if the system does not report them.
	ResidentBytes int64 `json:"resident_bytes"`
	OpenFiles     int64 `json:"open_files"`
	// UpSeconds is the uptime of the process.
	UpSeconds int64 `json:"up_seconds"`

	certificates []certificate
}

// Nodes queries each address, which must be a node's kvorum.metrics.listener, and returns the results in the same order. within is the timeout per
// node. A node that does not respond has Reached false and Error set.
func Nodes(ctx context.Context, addresses []string, within time.Duration) []NodeState {
	return nodeStates(ctx, addresses, within, conn.Access{})
}

// ClusterNodes is like the Nodes function, but uses the cluster's CA and client certificate for addresses of the form https://HOST:PORT.
func ClusterNodes(ctx context.Context, c connection.Cluster, addresses []string, within time.Duration) []NodeState {
	return nodeStates(ctx, addresses, within, conn.Of(c).Access)
}

func nodeStates(ctx context.Context, addresses []string, within time.Duration, a conn.Access) []NodeState {
	client := &http.Client{Transport: &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			host, _, err := net.SplitHostPort(address)
			if err != nil {
				return nil, err
			}
			return (&tls.Dialer{Config: a.Security.TLS(host)}).DialContext(ctx, network, address)
		},
	}}
	defer client.CloseIdleConnections()
	nodes := make([]NodeState, len(addresses))
	var group errgroup.Group
	group.SetLimit(conn.NodeConcurrency)
	for i, address := range addresses {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, nodeTimeout(a, address, within))
			defer cancel()
			n, err := fetchNodeState(ctx, client, address)
			if err != nil {
				n = NodeState{Error: err.Error(), MetadataOffset: kafka.NoOffset, ID: kafka.NoNode, ResidentBytes: -1, OpenFiles: -1}
			}
			n.Address = address
			nodes[i] = n
			return nil
		})
	}
	_ = group.Wait() // the errors are in nodes
	furthest := kafka.NoOffset
	for i := range nodes {
		furthest = max(furthest, nodes[i].MetadataOffset)
	}
	for i := range nodes {
		if nodes[i].Reached {
			nodes[i].Behind = int64(furthest - nodes[i].MetadataOffset)
		}
	}
	return nodes
}

func fetchNodeState(ctx context.Context, client *http.Client, address string) (NodeState, error) {
	n := NodeState{Reached: true, ResidentBytes: -1, OpenFiles: -1}
	err := getFrom(ctx, client, address, "/health", func(r io.Reader) error {
		var h struct {
			Node       *kafka.NodeID `json:"node"`
			Roles      []string      `json:"roles"`
			Alive      bool          `json:"alive"`
			Ready      bool          `json:"ready"`
			Reasons    []string      `json:"reasons"`
			Controller *struct {
				Active bool         `json:"active"`
				Offset kafka.Offset `json:"offset"`
			} `json:"controller"`
			Broker *struct {
				Offset kafka.Offset `json:"metadata_offset"`
			} `json:"broker"`
		}
		if err := jsondoc.Request(maxHealthBytes).Read(r, &h); err != nil || h.Node == nil {
			return fmt.Errorf("the response is not from a kvorum node (/health: %v)", err)
		}
		n.ID, n.Roles, n.Alive, n.Ready, n.Reasons = *h.Node, h.Roles, h.Alive, h.Ready, h.Reasons
		switch { // a combined node uses its controller's metadata
		case h.Controller != nil:
			n.Active, n.MetadataOffset = h.Controller.Active, h.Controller.Offset
		case h.Broker != nil:
			n.MetadataOffset = h.Broker.Offset
		}
		return nil
	})
	if err == nil {
		err = getFrom(ctx, client, address, "/metrics", n.readProcess)
	}
	return n, err
}

// readProcess extracts the process and certificate metrics from the Prometheus text format.
func (n *NodeState) readProcess(r io.Reader) error {
	lines := bufio.NewScanner(io.LimitReader(r, maxMetricsBytes))
	for lines.Scan() {
		name, text, _ := strings.Cut(lines.Text(), " ")
		if !strings.HasPrefix(name, "process_") {
			n.readCertificate(name, text)
			continue
		}
		value, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(value) {
			continue // not a plain sample, so not one of the metrics below
		}
		switch name {
		case "process_resident_memory_bytes":
			n.ResidentBytes = int64(value)
		case "process_open_fds":
			n.OpenFiles = int64(value)
		case "process_start_time_seconds":
			n.UpSeconds = max(0, time.Now().Unix()-int64(value))
		}
	}
	return lines.Err()
}

// getFrom fetches one path from a node. Status 503 is a valid response from an unhealthy node.
func getFrom(ctx context.Context, client *http.Client, address, path string, read func(io.Reader) error) error {
	url := address + path
	if !strings.Contains(address, "://") {
		url = "http://" + url
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return fmt.Errorf("query node %s: %w", address, err)
	}
	resp, err := client.Do(req)
	if err != nil {
		return fmt.Errorf("query node %s: %w", address, err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusServiceUnavailable {
		return fmt.Errorf("query node %s for %s: unexpected status %s", address, path, resp.Status)
	}
	if err := read(resp.Body); err != nil {
		return fmt.Errorf("query node %s for %s: %w", address, path, err)
	}
	return nil
}

// maxHealthBytes limits a /health response. maxMetricsBytes limits a /metrics response, which grows with the node's partitions and is streamed line
// by line.
const maxHealthBytes, maxMetricsBytes = 1 << 20, 256 << 20

// silentHostTimeout is the timeout for a metrics listener on a host where the operation has already waited in vain for a Kafka listener.
const silentHostTimeout = 500 * time.Millisecond

func nodeTimeout(a conn.Access, address string, within time.Duration) time.Duration {
	address = strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://")
	if host, _, err := net.SplitHostPort(address); err == nil && a.SilentHost(host) {
		return min(within, silentHostTimeout)
	}
	return within
}
