package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/listener/auditfile"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
	"kvorum/security/link"
)

// auditTopic writes audit events to a topic in the cluster, using ordinary Produce requests.
type auditTopic struct {
	cfg     *config.Node
	options link.Options
	image   atomic.Pointer[func() *image.Image] // nil until the roles are opened
	conn    *link.Conn                          // to the partition leader, or nil; used only by the trail's writer
}

const (
	// auditTimeout is how long a Produce request waits for the topic's replicas.
	auditTimeout = 5 * time.Second
	// maxAuditBatch limits the uncompressed size of the events in one request. Brokers accept 1 MiB by default.
	maxAuditBatch = 512 << 10
)

// openTrails starts the audit log. The caller must call end after the last event has been recorded.
func (n *running) openTrails() (end func()) {
	cfg, log := n.cfg, n.options.Logger
	n.topicWriter = &auditTopic{cfg: cfg, options: link.Options{
		Dial: n.dialer.Dial, ClientID: fmt.Sprintf("kvorum-audit-%d", cfg.ID), Peer: "broker", MaxResponse: 1 << 20, Negotiate: true,
	}}
	n.trails = auditfile.Trails{auditfile.Open(&cfg.Audit, cfg.ID, log), auditfile.OpenTopic(&cfg.Audit, cfg.ID, n.topicWriter.write, log)}
	return func() {
		n.trails.Close()
		n.topicWriter.disconnect()
	}
}

// follow selects the metadata image, from the node's controller or broker, in which to look up the topic.
func (a *auditTopic) follow(c *controllerRole, b *brokerRole) {
	latest := func() *image.Image { return c.ctl.State().Image }
	if c == nil {
		latest = b.Image
	}
	a.image.Store(&latest)
}

// write implements auditfile.Put. It returns all lines unwritten until the node has metadata.
func (a *auditTopic) write(lines []byte) (rest []byte, err error) {
	latest := a.image.Load()
	if latest == nil || (*latest)().At().Offset < 0 {
		return lines, nil
	}
	for len(lines) > 0 {
		fitting := bytes.LastIndexByte(lines[:min(len(lines), maxAuditBatch)], '\n')
		end := 1 + max(fitting, bytes.IndexByte(lines, '\n')) // at least one line
		if err := a.append((*latest)(), lines[:end]); err != nil {
			return lines, err
		}
		lines = lines[end:]
	}
	return nil, nil
}

// append writes each line as a record. A node always writes to the same partition, which keeps its events in order.
func (a *auditTopic) append(im *image.Image, lines []byte) error {
	topic := im.TopicByName(a.cfg.Audit.Topic)
	if topic == nil {
		return errors.New("audit topic not found; create it")
	}
	var leader kafka.Endpoint
	number := kafka.PartitionID(int(a.cfg.ID) % max(1, topic.PartitionCount()))
	if p := topic.Partition(number); p != nil {
		leader, _ = im.Broker(p.Leader).Endpoint(a.cfg.InterBrokerListener)
	}
	if !leader.Known() {
		return fmt.Errorf("partition %d of the audit topic has no leader with listener %s", number, a.cfg.InterBrokerListener)
	}
	records, now := batch.NewBuilder(batch.LZ4.Default()), time.Now().UnixMilli()
	for line := range bytes.Lines(lines) {
		records.Add(now, nil, bytes.TrimSuffix(line, []byte("\n")))
	}
	req, in, to := kmsg.NewPtrProduceRequest(), kmsg.NewProduceRequestTopicPartition(), kmsg.NewProduceRequestTopic()
	in.Partition, in.Records = int32(number), records.AppendTo(nil, 0, kafka.NoEpoch)
	to.Topic, to.TopicID, to.Partitions = topic.Name, topic.ID, append(to.Partitions, in)
	req.Acks, req.TimeoutMillis, req.Topics = -1, int32(auditTimeout.Milliseconds()), append(req.Topics, to)
	return a.send(leader, req)
}

// send sends req to the leader. If it fails on an existing connection, which the leader may have closed as idle, send retries once on a new
// connection.
func (a *auditTopic) send(leader kafka.Endpoint, req *kmsg.ProduceRequest) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*auditTimeout)
	defer cancel()
	for {
		reused := a.conn != nil && a.conn.To() == leader
		if !reused {
			a.disconnect()
			conn, err := link.Open(ctx, leader, a.options)
			if err != nil {
				return err
			}
			a.conn = conn
		}
		resp, err := a.conn.Do(ctx, req)
		if err == nil {
			return produceError(resp.(*kmsg.ProduceResponse))
		}
		a.disconnect()
		if !reused || ctx.Err() != nil {
			return err
		}
	}
}

// produceError returns the error that a Produce response reports for its only partition.
func produceError(resp *kmsg.ProduceResponse) error {
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return errors.New("the leader's Produce response has no result for the partition")
	}
	return errcode.Code(resp.Topics[0].Partitions[0].ErrorCode).Err()
}

func (a *auditTopic) disconnect() {
	if a.conn != nil {
		a.conn.Close()
		a.conn = nil
	}
}
