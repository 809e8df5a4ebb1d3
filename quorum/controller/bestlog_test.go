package controller

import (
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// logOf builds a report from a log end offset, a high watermark, and pairs of a leader epoch and its start offset.
func logOf(end, highWatermark kafka.Offset, epochs ...int) LogEnd {
	log := LogEnd{Last: kafka.EpochOffset{Epoch: kafka.NoEpoch, Offset: end}, HighWatermark: highWatermark}
	for p := range slices.Chunk(epochs, 2) {
		log.Last.Epoch = kafka.LeaderEpoch(p[0])
		log.Epochs = append(log.Epochs, kafka.EpochStart{Epoch: log.Last.Epoch, Start: kafka.Offset(p[1])})
	}
	return log
}

func TestBestLogHoldsWhatMayBeAcknowledged(t *testing.T) {
	for name, test := range map[string]struct {
		lastKnown LogEnd // the only member of the last known ELR
		others    []LogEnd
		want      int // 0 is lastKnown
	}{
		"an empty disk loses":                          {logOf(0, 0), []LogEnd{logOf(50, 50, 0, 0), logOf(60, 0, 0, 0)}, 2},
		"a log without its first records loses":        {logOf(100, 100), []LogEnd{logOf(90, 0, 0, 0)}, 1},
		"an empty log with an epoch loses":             {logOf(0, 0, 5, 0), []LogEnd{logOf(50, 0, 0, 0)}, 1},
		"an epoch without records is not a divergence": {logOf(100, 0, 1, 0, 2, 100), []LogEnd{logOf(200, 0, 1, 0, 3, 100)}, 1},
		"a stale copy of an uncommitted tail loses against a high watermark": {
			logOf(120, 100, 1, 0), []LogEnd{logOf(110, 105, 1, 0, 2, 100)}, 1},
		"a stale copy of an uncommitted tail loses against the last leader's epoch": {
			logOf(120, 100, 1, 0), []LogEnd{logOf(110, 100, 1, 0, 9, 100)}, 1},
		"a high watermark beats the higher epoch of a short-lived leader": {
			logOf(0, 0), []LogEnd{logOf(130, 100, 1, 0, 2, 100), logOf(110, 110, 1, 0)}, 2},
		"without other evidence the higher epoch wins": {
			logOf(0, 0), []LogEnd{logOf(130, 90, 1, 0), logOf(110, 90, 1, 0, 2, 100)}, 2},
		"a truncated log selects the branch that extends it": {
			logOf(105, 0, 1, 0), []LogEnd{logOf(130, 0, 1, 0, 2, 100), logOf(110, 0, 1, 0)}, 2},
		"the later of two committed histories wins": {
			logOf(0, 0), []LogEnd{logOf(500, 500, 1, 0), logOf(20, 20, 1, 0, 4, 10)}, 2},
	} {
		logs := append([]LogEnd{test.lastKnown}, test.others...)
		for first := range logs { // the order of the assignment must not matter
			r := logReports{logs: map[kafka.BrokerID]LogEnd{}}
			for i := range logs {
				id := (first + i) % len(logs)
				r.logs[kafka.BrokerID(id)], r.reported = logs[id], append(r.reported, kafka.BrokerID(id))
			}
			if got := r.best(&image.Partition{LeaderEpoch: 10, LastKnownELR: []kafka.BrokerID{0}}); int(got) != test.want {
				t.Errorf("%s: with replicas %v, log %d wins, want %d", name, r.reported, got, test.want)
			}
		}
	}
}

func TestEmptyLogDoesNotWinAgainstUnreportedReplica(t *testing.T) {
	r := logReports{logs: map[kafka.BrokerID]LogEnd{1: logOf(0, 0)}, reported: []kafka.BrokerID{1}, unreported: []kafka.BrokerID{2}}
	if got := r.candidates(&image.Partition{}); !slices.Equal(got, r.unreported) {
		t.Errorf("got candidates %v, want the unreported replica", got)
	}
}
