// Package source connects to the source cluster of a mirror, as an ordinary Kafka client. The fetchers of package mirroring and the synchronization in
// package syncer share it.
package source

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
	"kvorum/security/link"
	"kvorum/security/login"
)

const (
	// maxResponseBytes leaves room for the largest batch, and for the headers of the other partitions in a Fetch response.
	maxResponseBytes = mirror.MaxBatchBytes + 16<<20
	// connectTimeout limits a connection attempt, including TLS and SASL.
	connectTimeout = 10 * time.Second
	// RequestTimeout limits the wait for a response, or for the next part of a large response.
	RequestTimeout = 30 * time.Second
)

// Config describes a source cluster.
type Config struct {
	// Mirror is the mirror's name, which is part of the client ID.
	Mirror string
	// Bootstrap lists HOST:PORT addresses.
	Bootstrap []string
	// ClusterID is the ID that the cluster must have. If it is empty, any cluster is accepted.
	ClusterID   string
	Credentials mirror.Credentials
	// Resolver resolves the placeholders in Credentials.
	Resolver *config.Resolver
}

// Cluster opens connections to the brokers of a source cluster. It holds none itself, and is safe for concurrent use.
type Cluster struct{ cfg Config }

// New returns a Cluster. Invalid credentials are reported by Dial.
func New(cfg Config) *Cluster { return &Cluster{cfg} }

// Dial connects to a broker. The byte slices in a response are valid until the next request on the connection.
func (c *Cluster) Dial(ctx context.Context, to kafka.Endpoint) (*link.Conn, error) {
	settings, err := login.FromProperties(c.cfg.Credentials)
	if err != nil {
		return nil, fmt.Errorf("credentials of mirror %s: %w", c.cfg.Mirror, err)
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	return link.Open(ctx, to, link.Options{
		Dial: link.DialWith(settings), ClientID: "kvorum-mirror-" + c.cfg.Mirror, Peer: "source broker", MaxResponse: maxResponseBytes, Negotiate: true, Reuse: true,
	})
}

// Metadata returns the brokers and the named topics, or all topics if topics is nil. It never creates a topic. It fails if the cluster has another ID
// than Config.ClusterID.
func (c *Cluster) Metadata(ctx context.Context, topics []string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	var errs error
	for _, address := range c.cfg.Bootstrap {
		resp, err := c.metadataFrom(ctx, address, req)
		if err == nil {
			return resp, nil
		}
		errs = errors.Join(errs, err)
	}
	return nil, errs
}

func (c *Cluster) metadataFrom(ctx context.Context, address string, req *kmsg.MetadataRequest) (*kmsg.MetadataResponse, error) {
	host, portText, _ := net.SplitHostPort(address)
	port, _ := strconv.ParseUint(portText, 10, 16)
	conn, err := c.Dial(ctx, kafka.Endpoint{Host: host, Port: uint16(port)})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	body, err := conn.Do(ctx, req)
	if err != nil {
		return nil, err
	}
	resp := body.(*kmsg.MetadataResponse)
	if c.cfg.ClusterID != "" && (resp.ClusterID == nil || *resp.ClusterID != c.cfg.ClusterID) {
		return nil, fmt.Errorf("%s does not belong to the source cluster %s", address, c.cfg.ClusterID)
	}
	return resp, nil
}

// Close releases the connections that Metadata retains.
func (c *Cluster) Close() {}
