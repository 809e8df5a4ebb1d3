// Package source connects to the source cluster of a mirror, as an ordinary Kafka client. The fetchers of package mirroring and the synchronization in
// package syncer share it.
package source

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/mirror"
	"kvorum/security/link"
)

const (
	// maxFetchResponseBytes is enough for the largest batch, and for the headers of the other partitions in a Fetch response.
	maxFetchResponseBytes = mirror.MaxBatchBytes + 16<<20
	// maxMetadataBytes is enough for about 500,000 partitions.
	maxMetadataBytes = 32 << 20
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
	// Static holds the broker's static configs, whose config providers resolve the placeholders in Credentials.
	Static map[string]string
}

// Cluster opens connections to the brokers of a source cluster. It is safe for concurrent use.
type Cluster struct {
	cfg Config

	mu sync.Mutex
	// identity is shared by all connections until a placeholder resolves to another value, so that they share OAuth tokens and Kerberos tickets.
	identity *identity

	// metadata holds the one metadataLink while no call uses it. Unlike with a mutex, a caller can stop waiting.
	metadata chan *metadataLink
}

// New returns a Cluster, which the caller must close. Invalid credentials are reported by Dial.
func New(cfg Config) *Cluster {
	c := &Cluster{cfg: cfg, metadata: make(chan *metadataLink, 1)}
	c.metadata <- &metadataLink{}
	return c
}

// Dial connects to a broker, and checks that it belongs to the source cluster. The byte slices in a response are valid until the next request on the
// connection.
func (c *Cluster) Dial(ctx context.Context, to kafka.Endpoint) (*link.Conn, error) {
	return c.dial(ctx, to, link.Options{MaxResponse: maxFetchResponseBytes, Reuse: true})
}

// DialAdmin is like Dial for requests other than Fetch. Its responses remain valid.
func (c *Cluster) DialAdmin(ctx context.Context, to kafka.Endpoint) (*link.Conn, error) {
	return c.dial(ctx, to, link.Options{MaxResponse: maxMetadataBytes})
}

func (c *Cluster) dial(ctx context.Context, to kafka.Endpoint, options link.Options) (*link.Conn, error) {
	id, err := c.currentIdentity()
	if err != nil {
		return nil, fmt.Errorf("invalid credentials for the source cluster: %w", err)
	}
	if err := id.checkIAMHost(c.cfg.Static, to.Host); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, connectTimeout, errNoResponse)
	defer cancel()
	options.Dial, options.ClientID, options.Peer = link.DialWith(id.settings), "kvorum-mirror-"+c.cfg.Mirror, "source broker"
	options.Negotiate, options.Foreign = true, true
	conn, err := link.Open(ctx, to, options)
	if err != nil {
		return nil, id.redact(explain(err))
	}
	// This request also shows whether the listener requires SASL, which ApiVersions does not.
	if _, err := c.requestMetadata(ctx, conn, []string{}); err != nil {
		conn.Close()
		return nil, id.redact(explain(err))
	}
	return conn, nil
}

var errNoResponse = errors.New("the request timed out")

// tlsAlert is the first two bytes of a TLS alert, with which a TLS listener responds to plaintext. A client reads them as a part of a frame's size.
const tlsAlert = 0x1503

// explain adds the most likely remedy to the error of a connection attempt.
func explain(err error) error {
	var network *net.OpError
	var frame *protocol.FrameSizeError
	switch {
	case errors.As(err, &frame) && frame.Size>>16 == tlsAlert:
		return errors.New("the source's listener uses TLS; set security.protocol in the credentials to SSL or SASL_SSL")
	case errors.As(err, &network) && network.Op == "dial":
		return fmt.Errorf("%w; every broker of this cluster must be able to reach the bootstrap servers and the advertised listeners of the source", err)
	case errors.Is(err, io.EOF), errors.Is(err, errNoResponse):
		return fmt.Errorf("%w; check that the source is running, and that security.protocol in the credentials matches its listener", err)
	}
	return err
}

// LastNamedFetch is the last version of Fetch that identifies topics by name.
const LastNamedFetch = 12

// Limit returns a request that is sent at no later version than the given one. Use it to avoid the versions that identify topics by ID.
func Limit(req kmsg.Request, version int16) kmsg.Request { return limited{req, version} }

type limited struct {
	kmsg.Request
	version int16
}

// MaxVersion implements kmsg.Request.
func (l limited) MaxVersion() int16 { return l.version }
