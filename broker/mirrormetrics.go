package broker

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/broker/handler"
	"kvorum/protocol/mirror"
)

// This file exports the metrics of mirrors. Each leader reports its own partitions, and only a mirror's coordinator reports what concerns the whole
// mirror, so a sum over the brokers counts everything once.

// The label values that are exported even if their count is 0, so that an alert sees the count fall.
var (
	mirrorStates = []mirror.State{
		mirror.StateVerifying, mirror.StateMirroring, mirror.StatePaused, mirror.StateRetrying, mirror.StateSealing,
		mirror.StateDiverged, mirror.StateGap, mirror.StateSourceRecreated, mirror.StateInvalidBatch, mirror.StateSuspect,
	}
	mirrorPhases       = []mirror.Phase{mirror.Mirroring, mirror.Sealing, mirror.Promoted}
	mirrorFindingKinds = []mirror.FindingKind{
		mirror.MissingPermission, mirror.UnsupportedConfig, mirror.TopicExists, mirror.TopicRejected, mirror.SourceDeleted, mirror.SourceRecreated,
		mirror.ConfigPending, mirror.ACLNotCopied, mirror.ACLNotAtSource, mirror.OffsetsNotCopied, mirror.LimitExceeded,
		mirror.GroupConfigsNotCopied, mirror.LogStartNotFollowed,
	}
)

func mirrorGauge(name, help string, labels ...string) family {
	return gaugeFamily(name, help, append([]string{"mirror"}, labels...)...)
}

// The metrics of leaders.
var (
	mirrorBytes        = counterFamily("kvorum_mirror_bytes_total", "Bytes that this broker has mirrored as a leader.", "mirror")
	mirrorPartitions   = mirrorGauge("kvorum_mirror_partitions", "Mirrored partitions that this broker leads, by state.", "state")
	mirrorFetchFailing = mirrorGauge("kvorum_mirror_fetch_failing_seconds",
		"Longest time for which a partition has been retried without success, or 0. Stopped and paused partitions do not count.")
	mirrorLagUnknown = mirrorGauge("kvorum_mirror_lag_unknown_partitions", "Partitions whose lag is unknown, and whose topics therefore lack a lag series.")
	mirrorLagRecords = mirrorGauge("kvorum_mirror_lag_records",
		"Offsets that the source had at the last fetch and that are not yet committed here, summed over the partitions that this broker leads.", "topic")
	mirrorLagSeconds = mirrorGauge("kvorum_mirror_lag_seconds",
		"Longest time since a partition that this broker leads had all records of the source.", "topic")
	mirrorPartitionLagRecords = mirrorGauge("kvorum_mirror_partition_lag_records",
		"Offsets that the source had at the last fetch and that are not yet committed here.", "topic", "partition")
	mirrorPartitionLagSeconds = mirrorGauge("kvorum_mirror_partition_lag_seconds",
		"Time since the partition had all records of the source.", "topic", "partition")
)

// The metrics of the coordinator.
var (
	mirrorTopics      = mirrorGauge("kvorum_mirror_topics", "Topics of the mirror, by phase.", "phase")
	mirrorSealing     = mirrorGauge("kvorum_mirror_sealing_seconds", "Age of the oldest promotion or failover that has not completed, or 0.")
	mirrorSyncFailing = mirrorGauge("kvorum_mirror_sync_failing_seconds",
		"Time for which the synchronization of topics, configs, group offsets and ACLs has been failing, or 0.")
	mirrorSyncAge    = mirrorGauge("kvorum_mirror_sync_age_seconds", "Time since a synchronization last succeeded.")
	mirrorOffsetsAge = mirrorGauge("kvorum_mirror_group_offsets_age_seconds", "Time since the offsets of all consumer groups were last copied.")
	mirrorFindings   = mirrorGauge("kvorum_mirror_findings",
		"Findings of the latest synchronization, such as configs that wait for confirmation, by kind.", "kind")
)

// mirrorScrape exports the description of the mirrors for one scrape.
type mirrorScrape struct {
	out   chan<- prometheus.Metric
	nowMs int64
	// topicsLeft is the number of further topics, of all mirrors together, that get series of their own.
	topicsLeft   int
	perPartition bool
}

func (c collector) mirrors(out chan<- prometheus.Metric) {
	limits := c.b.cfg.Node.Broker
	s := mirrorScrape{out: out, nowMs: time.Now().UnixMilli(), topicsLeft: limits.TopicMetrics, perPartition: limits.PartitionMetrics}
	s.export(c.b.describeMirrors(mirror.Query{}))
}

func (s *mirrorScrape) export(d mirror.Description) {
	for i := range d.Mirrors {
		m := &d.Mirrors[i]
		mirrorBytes.emit(s.out, m.BrokerBytes, m.Name)
		s.states(m)
		s.lags(m)
		if m.Coordinator == d.Broker {
			s.phases(m)
		}
		if m.Synchronizing() && m.Sync != nil {
			s.synchronization(m.Name, m.Sync)
		}
	}
}

// count exports a gauge, unless n is negative, which means unknown.
func (s *mirrorScrape) count(f family, n int64, labels ...string) {
	f.emit(s.out, known(n, n >= 0), labels...)
}

// seconds is like count, for a duration in milliseconds.
func (s *mirrorScrape) seconds(f family, ms int64, labels ...string) {
	f.emit(s.out, known(float64(ms)/1000, ms >= 0), labels...)
}

func (s *mirrorScrape) states(m *mirror.MirrorStatus) {
	counts, failingMs := map[mirror.State]int64{}, int64(0)
	for _, t := range m.TopicStatuses {
		for _, p := range t.Partitions {
			if counts[p.State]++; p.State.Fetching() {
				failingMs = max(failingMs, p.ErrorMs)
			}
		}
	}
	for _, state := range mirrorStates {
		s.count(mirrorPartitions, counts[state], m.Name, string(state))
	}
	s.seconds(mirrorFetchFailing, failingMs, m.Name)
}

// mirrorLag is the lag of several partitions. A figure is -1 if it is unknown for any of them, because a partial figure would look like a small lag.
type mirrorLag struct{ records, ms int64 }

func (l mirrorLag) with(p *mirror.PartitionStatus) mirrorLag {
	sum := mirrorLag{-1, -1}
	if l.records >= 0 && p.LagRecords >= 0 {
		sum.records = l.records + p.LagRecords
	}
	if l.ms >= 0 && p.LagMs >= 0 {
		sum.ms = max(l.ms, p.LagMs)
	}
	return sum
}

// lags exports the lag of each topic. It omits paused and sealing partitions, which are not meant to keep up.
func (s *mirrorScrape) lags(m *mirror.MirrorStatus) {
	lags, unknown := map[string]mirrorLag{}, int64(0)
	for _, t := range m.TopicStatuses {
		label := ""
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if !p.State.Fetching() && !p.State.Stopped() {
				continue
			}
			if label == "" {
				label = s.topicLabel(t.Name)
			}
			if lags[label] = lags[label].with(p); p.LagRecords < 0 || p.LagMs < 0 {
				unknown++
			}
			if s.perPartition {
				id := strconv.Itoa(int(p.Partition))
				s.count(mirrorPartitionLagRecords, p.LagRecords, m.Name, t.Name, id)
				s.seconds(mirrorPartitionLagSeconds, p.LagMs, m.Name, t.Name, id)
			}
		}
	}
	for topic, lag := range lags {
		s.count(mirrorLagRecords, lag.records, m.Name, topic)
		s.seconds(mirrorLagSeconds, lag.ms, m.Name, topic)
	}
	s.count(mirrorLagUnknown, unknown, m.Name)
}

// topicLabel returns the label of a topic that has none yet.
func (s *mirrorScrape) topicLabel(topic string) string {
	if s.topicsLeft == 0 {
		return handler.OtherTopics
	}
	s.topicsLeft--
	return topic
}

func (s *mirrorScrape) phases(m *mirror.MirrorStatus) {
	counts, sealingMs := map[mirror.Phase]int64{}, int64(0)
	for _, t := range m.TopicStatuses {
		if counts[t.Phase]++; t.Phase == mirror.Sealing {
			sealingMs = max(sealingMs, s.nowMs-t.SinceMs)
		}
	}
	for _, phase := range mirrorPhases {
		s.count(mirrorTopics, counts[phase], m.Name, string(phase))
	}
	s.seconds(mirrorSealing, sealingMs, m.Name)
}

func (s *mirrorScrape) synchronization(name string, sync *mirror.SyncStatus) {
	s.seconds(mirrorSyncFailing, sync.ErrorMs, name)
	if sync.SucceededMs > 0 {
		s.seconds(mirrorSyncAge, max(0, s.nowMs-sync.SucceededMs), name)
	}
	if sync.OffsetsMs > 0 {
		s.seconds(mirrorOffsetsAge, max(0, s.nowMs-sync.OffsetsMs), name)
	}
	counts := map[mirror.FindingKind]int64{}
	for _, f := range sync.Findings {
		counts[f.Kind]++
	}
	for _, kind := range mirrorFindingKinds {
		if counts[kind] > 0 || sync.SucceededMs > 0 { // Only a complete synchronization shows that there are none.
			s.count(mirrorFindings, counts[kind], name, string(kind))
		}
	}
}
