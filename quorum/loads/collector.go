// Package loads collects the disk usage, traffic and latency of all brokers for the balancer. The active controller's shell runs it outside the
// controller loop. kvorum brokers serve DescribeLoad. Apache Kafka brokers report only sizes, through DescribeLogDirs.
package loads

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/load"
	"kvorum/security/link"
)

const (
	// maxConcurrent limits the brokers that one collection queries concurrently, and therefore its connections and response buffers.
	maxConcurrent = 16
	// endpointTimeout limits the time spent on one endpoint of a broker, including connecting and authenticating.
	endpointTimeout = 10 * time.Second
	// collectTimeout limits a whole collection.
	collectTimeout = 30 * time.Second
	// maxProblemBytes limits the explanation for one broker, which may quote the broker's response.
	maxProblemBytes = 512
)

// Config configures a Collector.
type Config struct {
	Dial     link.Dial
	ClientID string
	// InterBrokerListener is the broker listener that is tried first. CanUseInterBroker is true if Dial has credentials for it. Other listeners are
	// used only if they are PLAINTEXT.
	InterBrokerListener string
	CanUseInterBroker   bool
}

// Collector queries brokers for their load. It keeps recent rates between collections, but no connection. It is safe for concurrent use.
type Collector struct {
	cfg     Config
	timeout time.Duration // endpointTimeout, except in tests
	started time.Time
	history rateHistory
	denials denials
}

// New returns a Collector.
func New(cfg Config) *Collector {
	return &Collector{cfg: cfg, timeout: endpointTimeout, started: time.Now()}
}

// Collect queries the unfenced brokers of im, and returns within collectTimeout. The snapshot has an entry for every registered broker, with a Problem
// if its load is unknown. It lists only replicas that im assigns to the broker, so the image limits its size.
func (c *Collector) Collect(ctx context.Context, im *image.Image, q load.Query) load.Snapshot {
	ctx, cancel := context.WithTimeoutCause(ctx, collectTimeout, fmt.Errorf("querying all brokers took more than %v", collectTimeout))
	defer cancel()
	c.denials.expire(im, time.Now())
	brokers, queries := slices.Collect(im.Brokers()), splitQuery(im, q)
	results, slots := make([]load.Broker, len(brokers)), make(chan struct{}, maxConcurrent)
	var running sync.WaitGroup
	for i, b := range brokers {
		slots <- struct{}{} // A running query ends promptly when ctx is done.
		running.Go(func() {
			defer func() { <-slots }()
			var err error
			if results[i], err = c.query(ctx, im, b, queries(b.ID)); err != nil {
				results[i] = load.Broker{Problem: fmt.Sprintf("%.*s", maxProblemBytes, err)}
			}
		})
	}
	running.Wait()
	snapshot := make(load.Snapshot, len(brokers))
	for i, b := range brokers {
		snapshot[b.ID] = results[i]
	}
	c.history.complete(snapshot, im, q, time.Since(c.started).Milliseconds())
	return snapshot
}

// splitQuery returns a function that gives each broker the part of q that concerns its own replicas.
func splitQuery(im *image.Image, q load.Query) func(kafka.BrokerID) load.Query {
	byBroker := map[kafka.BrokerID][]load.Key{}
	for _, key := range q.Partitions {
		if p := im.Partition(key.Topic, key.Partition); p != nil {
			for _, id := range p.Replicas {
				byBroker[id] = append(byBroker[id], key)
			}
		}
	}
	return func(id kafka.BrokerID) load.Query {
		if q.All || len(byBroker[id]) > load.MaxQueryPartitions {
			return load.Query{All: true}
		}
		return load.Query{Partitions: byBroker[id]}
	}
}

// query tries the usable endpoints of a broker until one accepts a connection. If none does, it returns the error of the first.
func (c *Collector) query(ctx context.Context, im *image.Image, b *image.Broker, q load.Query) (load.Broker, error) {
	if b.Fenced {
		return load.Broker{}, errors.New("the broker is fenced")
	}
	if err := c.denials.of(b.ID); err != nil {
		return load.Broker{}, err
	}
	endpoints := c.usable(b.Endpoints)
	if len(endpoints) == 0 {
		return load.Broker{}, errors.New("the broker has no listener that this controller can use; give the controller the brokers' " +
			"inter.broker.listener.name and the TLS or SASL configs of that listener")
	}
	var first error
	for _, at := range endpoints {
		result, connected, err := c.queryAt(ctx, im, b.ID, at, q)
		if connected {
			c.denials.note(b, err, time.Now())
			return result, err
		}
		if first == nil {
			first = err
		}
	}
	return load.Broker{}, first
}

// usable returns the endpoints that accept requests from this node, in order of preference.
func (c *Collector) usable(all []image.Endpoint) (out []image.Endpoint) {
	for _, e := range all {
		plaintext := e.At().Security == kafka.Plaintext
		if e.Name == c.cfg.InterBrokerListener && (plaintext || c.cfg.CanUseInterBroker) {
			out = slices.Insert(out, 0, e)
		} else if plaintext {
			out = append(out, e)
		}
	}
	return out
}

// queryAt queries a broker at one endpoint. connected is true if the broker responded to ApiVersions, so that another endpoint would not help.
func (c *Collector) queryAt(ctx context.Context, im *image.Image, id kafka.BrokerID, at image.Endpoint, q load.Query) (_ load.Broker, connected bool, _ error) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.timeout, fmt.Errorf("no response within %v", c.timeout))
	defer cancel()
	conn, err := link.Open(ctx, at.At(),
		link.Options{Dial: c.cfg.Dial, ClientID: c.cfg.ClientID, Peer: "listener " + at.Name + " at", MaxResponse: load.MaxReportBytes})
	if err != nil {
		return load.Broker{}, false, err
	}
	defer conn.Close()
	// A broker logs an error and closes the connection if it receives an unknown API key, so it is asked what it serves.
	req := link.NewAPIVersionsRequest()
	protocol.QueryOwnRequests(&req.UnknownTags)
	body, err := conn.Do(ctx, req)
	if err != nil {
		return load.Broker{}, false, err
	}
	var result load.Broker
	switch versions := body.(*kmsg.ApiVersionsResponse); {
	case versions.ErrorCode != 0:
		err = fmt.Errorf("ApiVersions: %w", errcode.Code(versions.ErrorCode).Err())
	case protocol.ServesOwnRequest(&versions.UnknownTags, protocol.KeyDescribeLoad):
		result, err = describeLoad(ctx, conn, id, q)
	default:
		result, err = describeLogDirs(ctx, conn, versions, im, q)
	}
	dropUnassigned(result, im, id)
	return result, true, err
}

// dropUnassigned removes the replicas that im does not assign to the broker. If the partition has moved away, the broker has yet to apply that change,
// so the replica's space counts as usable.
func dropUnassigned(b load.Broker, im *image.Image, id kafka.BrokerID) {
	for key, r := range b.Replicas {
		p := im.Partition(key.Topic, key.Partition)
		if p != nil && slices.Contains(p.Replicas, id) {
			continue
		}
		delete(b.Replicas, key)
		if d := &b.Dirs[r.Dir]; p != nil && d.UsableBytes > 0 {
			d.UsableBytes = min(d.UsableBytes+r.Bytes, d.TotalBytes)
		}
	}
}

func describeLoad(ctx context.Context, conn *link.Conn, id kafka.BrokerID, q load.Query) (load.Broker, error) {
	document, err := json.Marshal(q)
	if err != nil {
		return load.Broker{}, err
	}
	body, err := conn.Do(ctx, protocol.NewDocumentRequest(protocol.KeyDescribeLoad, "", document))
	if err != nil {
		return load.Broker{}, err
	}
	resp := body.(*protocol.DocumentResponse)
	if resp.ErrorCode != 0 {
		return load.Broker{}, rejected("DescribeLoad", "CLUSTER_ACTION", resp.ErrorCode)
	}
	report, err := load.ParseReport(resp.Document)
	if err != nil {
		return load.Broker{}, fmt.Errorf("invalid DescribeLoad response: %w", err)
	}
	if report.Broker != id {
		return load.Broker{}, fmt.Errorf("broker %d responded at %s; check advertised.listeners", report.Broker, conn.To())
	}
	return report.Index(), nil
}

// rejected explains the error code of a response. operation is the ACL operation that the API requires.
func rejected(api, operation string, code int16) error {
	err := errcode.Code(code).Err()
	if errcode.Code(code) == errcode.ClusterAuthorizationFailed {
		return deniedError{fmt.Errorf("%s: %w; allow the controller's principal %s on the cluster", api, err, operation)}
	}
	return fmt.Errorf("%s: %w", api, err)
}
