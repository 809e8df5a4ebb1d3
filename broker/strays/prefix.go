package strays

import (
	"context"
	"fmt"
	"time"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/listoffsets"
)

// measuredPrefix describes the records of a stray that its leader lacks.
type measuredPrefix struct {
	deletion.StrayPrefix
	// end is the offset after the prefix, or NoOffset if the prefix could not be read.
	end kafka.Offset
	// expired is true if the prefix has expired under this broker's unconfirmed config and clock.
	expired bool
}

// queryStarts fills in the leader's log start offsets.
func (c *Collector) queryStarts(ctx context.Context, leader kafka.BrokerID, asked map[kafka.TopicPartition]*candidate) error {
	var req listoffsets.Request
	for name, s := range asked {
		req.Add(name, s.state.LeaderEpoch, listoffsets.Earliest)
	}
	results, err := req.Send(ctx, c.sendTo(leader))
	for name, r := range results {
		if r.Code == errcode.None {
			asked[name].leader.Start = r.Offset
		}
	}
	return err
}

// measurePrefix describes the records of a stray below its leader's log start offset. It reads the stray again only if that offset has moved.
func (c *Collector) measurePrefix(ctx context.Context, s *candidate) (_ measuredPrefix, err error) {
	m, known := c.prefixOf(s.ID)
	if end := min(s.leader.Start, s.EndOffset); !known || m.end != end {
		m.end = end
		if m.StrayPrefix, err = c.cfg.Dirs.Strays.MeasurePrefix(s.SetAside, end); err != nil {
			return measuredPrefix{end: kafka.NoOffset}, fmt.Errorf("read stray log %s: %w", s.Path, err)
		}
	}
	policy, nowMs := c.cfg.Retention(s.name.Topic), time.Now().UnixMilli()
	if !m.Expired(policy, nowMs) {
		var proofs protocol.LogProofs
		proofs, err = c.leaderProofs(ctx, s.state.Leader, s.SetAside)
		m.LaterBytes, m.Requested = max(m.LaterBytes, proofs.Size), proofs.Requested >= m.end
	}
	if m.expired = m.Expired(policy, nowMs); !m.expired && !known {
		c.cfg.Logger.Warn("keeping a stray log that has unexpired records before the leader's log start offset",
			"path", s.Path, "id", s.ID, "log_start", s.StartOffset, "leader_log_start", s.leader.Start)
	}
	return m, err
}

// prefixOf returns what the last pass found out about the prefix of a stray. It is safe for concurrent use.
func (c *Collector) prefixOf(id string) (m measuredPrefix, found bool) {
	if all := c.prefixes.Load(); all != nil {
		m, found = (*all)[id]
	}
	return m, found
}

// leaderProofs returns the proofs of the leader's log, or none if the leader runs Apache Kafka. The log start offset of such a leader must not
// count as a request, because a downgrade would then remove the strays that have the last copy of a prefix.
func (c *Collector) leaderProofs(ctx context.Context, leader kafka.BrokerID, s storage.SetAside) (proofs protocol.LogProofs, _ error) {
	if b := c.cfg.Image().Broker(leader); b == nil || !image.HasFeature(b.Features, image.FeatureLogRecovery) {
		return proofs, nil
	}
	err := c.query(ctx, leader, protocol.SetAsideQuery{Action: protocol.DescribeProofs, TopicID: s.TopicID, Partition: s.Partition}, &proofs)
	return proofs, err
}
