package balancer

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/statetable"
	api "kvorum/protocol/balancer"
	"kvorum/protocol/load"
)

// Task is work that must not run on the controller loop: an evaluation of the cluster, or a report on the moves in progress. It is immutable.
type Task struct {
	// Image and Query are the arguments for collecting the brokers' loads.
	Image *image.Image
	Query load.Query

	number uint64
	stored stored
	// moving is true if the report covers a period with moves.
	moving bool
	// planning is nil unless the task is an evaluation.
	planning *planning
}

// Result is the outcome of a Task.
type Result struct {
	number uint64
	// loads omits the replicas, which take a lot of memory.
	loads load.Snapshot
	// lagging counts, for each active broker, its replicas that should be in the ISR and are not.
	lagging    map[kafka.BrokerID]int
	copies     map[statetable.Partition]copyReport
	evaluation *evaluation
}

// copyReport describes a move in progress.
type copyReport struct {
	startedMs int64 // identifies the move
	// total and copied are sums over the new replicas. Both are api.Unknown if either is.
	total, copied int64
	// inSync is true if all new replicas are in the ISR, so that the move only waits for a replica that stays.
	inSync bool
	// produceRate is in bytes per second, or 0 if it is unknown.
	produceRate int64
	// fullest is the destination whose directory will be fullest when the copy is complete, and usage is the used fraction of that directory.
	fullest kafka.BrokerID
	usage   float64
}

// Run computes the result from the collected loads, which may be incomplete or nil. It visits every partition, and is safe to call on any goroutine.
func (t *Task) Run(loads load.Snapshot) *Result {
	r := &Result{number: t.number, loads: load.Snapshot{}, lagging: laggingReplicas(t.Image), copies: map[statetable.Partition]copyReport{}}
	for id, b := range loads {
		b.Replicas = nil
		r.loads[id] = b
	}
	for _, m := range t.stored.moves.Entries {
		if part := t.Image.Partition(m.Key.Topic, m.Key.Partition); part != nil {
			r.copies[m.Key] = reportOn(m, part, loads)
		}
	}
	if t.planning != nil {
		r.evaluation = t.evaluate(loads)
	}
	return r
}

func laggingReplicas(im *image.Image) map[kafka.BrokerID]int {
	lagging := map[kafka.BrokerID]int{}
	for topic := range im.Topics() {
		for _, part := range topic.Partitions() {
			if len(part.ISR) == len(part.Replicas) || part.Leader == kafka.NoLeader {
				continue
			}
			for _, id := range part.Replicas {
				if b := im.Broker(id); !slices.Contains(part.ISR, id) && !slices.Contains(part.Adding, id) && b.Active() && b.HasDirectory(part.Directory(id)) {
					lagging[id]++
				}
			}
		}
	}
	return lagging
}

func reportOn(m move, part *image.Partition, loads load.Snapshot) copyReport {
	size := loads.Partition(load.Key(m.Key), part.Leader, m.Value.From)
	r, known := copyReport{startedMs: m.Value.StartedMs, produceRate: size.ProduceRate, inSync: true}, size.SizeKnown
	for _, id := range m.Value.Added() {
		b, reported := loads[id]
		replica, exists := b.Replicas[load.Key(m.Key)]
		known = known && reported && b.Problem == ""
		r.inSync = r.inSync && slices.Contains(part.ISR, id)
		copied := min(replica.Bytes, size.CopyBytes)
		r.total, r.copied = r.total+size.CopyBytes, r.copied+copied
		if !exists || replica.Dir >= len(b.Dirs) || slices.Contains(part.ISR, id) {
			continue
		}
		if usage := usageWith(b.Dirs[replica.Dir], size.CopyBytes-copied); usage > r.usage {
			r.fullest, r.usage = id, usage
		}
	}
	if !known {
		r.total, r.copied = api.Unknown, api.Unknown
	}
	return r
}

// usageWith returns the used fraction of a directory after it has received more bytes, or 0 if its capacity is unknown.
func usageWith(d load.Dir, more int64) float64 {
	if !measured(d) {
		return 0
	}
	return float64(d.TotalBytes-d.UsableBytes+more) / float64(d.TotalBytes)
}

func measured(d load.Dir) bool { return !d.Offline && d.TotalBytes > 0 && d.UsableBytes >= 0 }

// isSilent reports whether a broker has not reported its load although another has. Such a broker receives no replicas, because its disk may be full. If
// no broker reports, the controller probably lacks credentials for them, and the balancer uses only counts.
func isSilent(loads load.Snapshot, id kafka.BrokerID) bool {
	if report, listed := loads[id]; listed && report.Problem == "" {
		return false
	}
	for _, report := range loads {
		if report.Problem == "" {
			return true
		}
	}
	return false
}
