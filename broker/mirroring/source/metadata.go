package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/describe"
	"kvorum/protocol/errcode"
	"kvorum/security/link"
)

const (
	// maxBrokers limits the brokers in a Metadata response.
	maxBrokers = 1000
	// maxFallbacks limits the brokers that are tried in addition to the bootstrap servers.
	maxFallbacks = 8
	// maxLinkAge is how long Metadata uses one broker. A broker that is cut off from its controller responds with stale metadata indefinitely.
	maxLinkAge = time.Minute
	// minMetadataVersion is the first version in which a client can decline the creation of topics (Apache Kafka 0.11).
	minMetadataVersion = 4
	// maxHostBytes is the maximum length of a DNS name.
	maxHostBytes = 253
)

// metadataLink is the connection that Metadata reuses, and what is needed to replace it.
type metadataLink struct {
	conn     *link.Conn // nil if there is none
	openedAt time.Time
	closed   bool
	// seen holds brokers from the latest response.
	seen []kafka.Endpoint
	// next is the index of the address to try next. It persists, so that an address that hangs cannot use up the deadline of every call.
	next int
}

// Metadata returns the brokers and the named topics, or all topics if topics is nil. It never creates a topic. It fails if the cluster has another ID
// than Config.ClusterID.
//
// In the result, every broker has a valid address, and every topic has a valid and unique name. The partitions of a topic are sorted and numbered from 0
// without gaps. A topic with other partitions has none, and has an error code.
func (c *Cluster) Metadata(ctx context.Context, topics []string) (*kmsg.MetadataResponse, error) {
	select {
	case l := <-c.metadata:
		defer func() { c.metadata <- l }()
		resp, err := c.metadataOver(ctx, l, topics)
		if err != nil {
			return nil, c.Redact(err)
		}
		l.seen = l.seen[:0]
		for _, b := range resp.Brokers[:min(len(resp.Brokers), maxFallbacks)] {
			l.seen = append(l.seen, kafka.Endpoint{Host: b.Host, Port: uint16(b.Port)})
		}
		return resp, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// metadataOver tries the open connection, and then each address once. It returns the error of the first bootstrap server that fails, because the
// operator knows that address.
func (c *Cluster) metadataOver(ctx context.Context, l *metadataLink, topics []string) (*kmsg.MetadataResponse, error) {
	if l.closed {
		return nil, net.ErrClosed
	}
	if l.conn != nil && time.Since(l.openedAt) < maxLinkAge {
		if resp, err := c.requestMetadata(ctx, l.conn, topics); err == nil {
			return resp, nil
		}
	}
	l.disconnect()
	addresses, err := c.addresses(l.seen)
	if err != nil {
		return nil, err
	}
	errs := make([]error, len(addresses))
	for range addresses {
		if ctx.Err() != nil {
			break
		}
		i := l.next % len(addresses)
		l.next = i + 1
		if l.conn, errs[i] = c.DialAdmin(ctx, addresses[i]); errs[i] != nil {
			continue
		}
		var resp *kmsg.MetadataResponse
		if resp, errs[i] = c.requestMetadata(ctx, l.conn, topics); errs[i] == nil {
			l.openedAt = time.Now()
			return resp, nil
		}
		l.disconnect()
	}
	return nil, cmp.Or(append(errs, context.Cause(ctx))...)
}

// addresses returns the bootstrap servers, followed by the other brokers in seen.
func (c *Cluster) addresses(seen []kafka.Endpoint) ([]kafka.Endpoint, error) {
	var all []kafka.Endpoint
	for _, address := range c.cfg.Bootstrap {
		host, portText, _ := net.SplitHostPort(address)
		port, err := strconv.ParseUint(portText, 10, 16)
		if err != nil || host == "" {
			return nil, fmt.Errorf("the source address %.300q is not in the form HOST:PORT", address)
		}
		all = append(all, kafka.Endpoint{Host: host, Port: uint16(port)})
	}
	if len(all) == 0 {
		return nil, errors.New("the mirror has no source address; specify at least one HOST:PORT")
	}
	for _, broker := range seen {
		if !slices.Contains(all, broker) {
			all = append(all, broker)
		}
	}
	return all, nil
}

func (c *Cluster) requestMetadata(ctx context.Context, conn *link.Conn, topics []string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	if version, _ := conn.HighestVersion(req); version < minMetadataVersion {
		return nil, fmt.Errorf("source broker %s does not support version %d of Metadata; the address must belong to a broker with Apache Kafka 2.0 or later",
			conn.To(), minMetadataVersion)
	}
	if topics != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, len(topics))
		for i := range topics {
			req.Topics[i].Topic = &topics[i]
		}
	}
	ctx, cancel := clock.WithIdleTimeout(ctx, connectTimeout)
	defer cancel()
	body, err := conn.Do(ctx, req)
	if err != nil {
		return nil, err
	}
	resp := body.(*kmsg.MetadataResponse)
	if err := sanitize(resp, c.cfg.ClusterID); err != nil {
		return nil, fmt.Errorf("source broker %s: %w", conn.To(), err)
	}
	return resp, nil
}

// sanitize establishes what Metadata guarantees about its result.
func sanitize(resp *kmsg.MetadataResponse, clusterID string) error {
	var id string
	if resp.ClusterID != nil {
		id = *resp.ClusterID
	}
	resp.Brokers = slices.DeleteFunc(resp.Brokers, func(b kmsg.MetadataResponseBroker) bool {
		return b.NodeID < 0 || b.Host == "" || len(b.Host) > maxHostBytes || b.Port <= 0 || b.Port > math.MaxUint16
	})
	switch {
	case resp.ErrorCode != 0:
		return errcode.Code(resp.ErrorCode).Err()
	case clusterID != "" && id != clusterID:
		return fmt.Errorf("the broker belongs to cluster %.64q, not to the mirror's source cluster %q; correct the source address, or create a new mirror",
			id, clusterID)
	case len(resp.Brokers) == 0:
		return errors.New("the Metadata response lists no usable broker; the source may still be starting")
	case len(resp.Brokers) > maxBrokers:
		return fmt.Errorf("the Metadata response lists more than %d brokers", maxBrokers)
	}
	seen := make(map[string]bool, len(resp.Topics))
	resp.Topics = slices.DeleteFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool {
		if t.Topic == nil || seen[*t.Topic] || describe.TopicName(*t.Topic) != nil {
			return true
		}
		seen[*t.Topic] = true
		return false
	})
	for i := range resp.Topics {
		sortPartitions(&resp.Topics[i])
	}
	return nil
}

func sortPartitions(t *kmsg.MetadataResponseTopic) {
	slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	for i := range t.Partitions {
		if int(t.Partitions[i].Partition) != i {
			t.Partitions, t.ErrorCode = nil, int16(errcode.LeaderNotAvailable)
			return
		}
	}
}

func (l *metadataLink) disconnect() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}

// Close releases the connection that Metadata retains. It waits for a call of Metadata that is in progress, and later calls fail.
func (c *Cluster) Close() {
	l := <-c.metadata
	l.disconnect()
	l.closed = true
	c.metadata <- l
}
