package controller

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/loss"
)

// This file compares the logs of a partition's replicas. Two logs that have a record of the same leader epoch at the
// same offset are identical up to that record, so the start offsets of their epochs are enough to compare them.

// LogEnd is a broker's report on the log of one of its replicas.
type LogEnd struct {
	// Broker is the broker epoch of the process that sent the report.
	Broker kafka.BrokerEpoch
	// Current is the latest leader epoch known to the broker. After reporting, the broker appends no records of an older epoch.
	Current kafka.LeaderEpoch
	// Last is the log end offset and the latest leader epoch of the log, which need not have any records.
	Last kafka.EpochOffset
	// Epochs are the start offsets of the log's latest epochs, in ascending order. The first kvorum release does not report them.
	Epochs []kafka.EpochStart
	// HighWatermark is a lower bound on the committed offset. It may be far behind after a restart.
	HighWatermark kafka.Offset
	// Lost is the evidence that the log has lost records at its end since the replica was last in sync, or nil.
	Lost *loss.Tail
	// Unflushed is true if the topic has opted out of flushing on this broker.
	Unflushed bool
	// Gap is set if the log is incomplete. Last, Epochs and HighWatermark then describe only its intact prefix.
	Gap *loss.Gap
}

// LogEnds holds log reports by partition and broker.
type LogEnds map[PartitionKey]map[kafka.BrokerID]LogEnd

// prefix identifies the records before offset end by the leader epoch of the last of those records. The epoch is kafka.NoEpoch if the report does not
// go back that far.
func (e LogEnd) prefix(end kafka.Offset) kafka.EpochOffset {
	for _, s := range slices.Backward(e.Epochs) {
		if s.Start < end {
			return kafka.EpochOffset{Epoch: s.Epoch, Offset: end}
		}
	}
	if len(e.Epochs) == 0 && end == e.Last.Offset {
		return e.Last
	}
	return kafka.EpochOffset{Epoch: kafka.NoEpoch, Offset: end}
}

// contains reports whether the log has all records of a prefix. It returns false only if the report proves that some are missing.
func (e LogEnd) contains(p kafka.EpochOffset) bool {
	if p.Offset <= 0 {
		return true
	}
	if e.Last.Offset < p.Offset || e.Last.Epoch < p.Epoch {
		return false
	}
	own := e.prefix(p.Offset).Epoch
	return own == p.Epoch || own == kafka.NoEpoch || p.Epoch == kafka.NoEpoch
}

// logReports holds the usable reports for one partition.
type logReports struct {
	logs map[kafka.BrokerID]LogEnd
	// reported and unreported are the electable replicas with and without a usable report, in assignment order.
	reported, unreported []kafka.BrokerID
}

// reportsFor selects the usable reports for a partition. A report is unusable in these cases:
//   - It came from an earlier incarnation of the broker, which may have had more records.
//   - It was made in an older leader epoch, so the log may have changed since.
//   - The broker has since closed its heartbeat connection.
func reportsFor(in Input, key PartitionKey, part *image.Partition, mayLead func(kafka.BrokerID) bool) logReports {
	r := logReports{logs: in.Logs[key]}
	for _, id := range part.Replicas {
		end, ok := r.logs[id]
		switch b := in.Image.Broker(id); {
		case !mayLead(id):
		case !ok || end.Broker != b.Epoch || end.Current != part.LeaderEpoch || lostContact(in, b):
			r.unreported = append(r.unreported, id)
		default:
			r.reported = append(r.reported, id)
		}
	}
	return r
}

// candidates returns the replicas from which an unclean election chooses. This is normally the replica with the best log. If no replica has reported
// any record, it is the replicas that have not reported, because they may have records.
func (r logReports) candidates(part *image.Partition) []kafka.BrokerID {
	best := r.best(part)
	if best == kafka.NoLeader || r.logs[best].Last.Offset <= 0 && len(r.unreported) > 0 {
		return r.unreported
	}
	return []kafka.BrokerID{best}
}

// best returns the replica whose log contains the most records that may have been acknowledged, or kafka.NoLeader if no replica has reported. A log
// that contains all the others always wins. If the logs have diverged, the following evidence applies, in this order:
//
//  1. Records below a high watermark are committed.
//  2. A log that has reached the last leader's epoch is a prefix of that leader's log.
//  3. The replicas in the last known ELR were the last to be in sync. A leader can commit records of an older epoch without writing any of its own,
//     so a replica that led briefly in between can have the highest epoch and still lack those records (figure 8 of the Raft paper).
//  4. The branch with the higher leader epoch is the more recent one.
func (r logReports) best(part *image.Partition) kafka.BrokerID {
	left := slices.Clone(r.reported)
	// require drops the logs that lack a prefix, unless all of them do.
	require := func(p kafka.EpochOffset) {
		lacks := func(id kafka.BrokerID) bool { return !r.logs[id].contains(p) }
		if rest := slices.DeleteFunc(slices.Clone(left), lacks); len(rest) > 0 {
			left = rest
		}
	}
	// A log without an epoch is empty or lacks its first records, so it is no evidence against an intact log.
	witnesses := slices.DeleteFunc(slices.Clone(r.reported), func(id kafka.BrokerID) bool { return r.logs[id].Last.Epoch == kafka.NoEpoch })
	committed := func(e LogEnd) kafka.EpochOffset { return e.prefix(min(e.HighWatermark, e.Last.Offset)) }
	for _, e := range r.latestFirst(witnesses, committed) {
		require(committed(e))
	}
	last := func(e LogEnd) kafka.EpochOffset { return e.Last }
	// The partition's leader epoch was incremented when it lost its leader. This evidence holds even if a disk was restored from a copy.
	if latest := r.latestFirst(witnesses, last); len(latest) > 0 && latest[0].Last.Epoch == part.LeaderEpoch-1 {
		require(latest[0].prefix(latest[0].Last.Offset))
	}
	inSyncLast := slices.DeleteFunc(witnesses, func(id kafka.BrokerID) bool { return !slices.Contains(part.LastKnownELR, id) })
	for _, e := range slices.Concat(r.latestFirst(inSyncLast, last), r.latestFirst(r.reported, last)) {
		require(e.prefix(e.Last.Offset))
	}
	if len(left) == 0 {
		return kafka.NoLeader
	}
	return left[max(0, slices.IndexFunc(left, func(id kafka.BrokerID) bool { return slices.Contains(part.ELR, id) }))]
}

// latestFirst returns the log reports of the given replicas, sorted by position in descending order.
func (r logReports) latestFirst(ids []kafka.BrokerID, position func(LogEnd) kafka.EpochOffset) []LogEnd {
	logs := make([]LogEnd, len(ids))
	for i, id := range ids {
		logs[i] = r.logs[id]
	}
	slices.SortStableFunc(logs, func(a, b LogEnd) int {
		switch x, y := position(a), position(b); {
		case kafka.Later(x, y):
			return -1
		case kafka.Later(y, x):
			return 1
		}
		return 0
	})
	return logs
}
