package plan

import (
	"testing"

	"kvorum/broker/remote/backup/format"
	"kvorum/internal/kafka"
)

func TestSourceOfRecordsAndLosses(t *testing.T) {
	key := format.Key{TopicID: eventsID}
	backup := &format.Generation{Position: format.Position{Key: key, Epoch: 1, End: 30}, Chunks: []format.Chunk{{End: 30, Bytes: 1}}}
	for name, c := range map[string]struct {
		history    History
		generation *format.Generation
		start      kafka.Offset // The reported end is 40.
		unusable   []format.Position
		origin     Origin
		end        kafka.Offset
		lost       int64
	}{
		"newly tiered, without segments": {generation: backup, origin: FromBackup, end: 30, lost: 10},
		"newly tiered, partly uploaded":  {generation: backup, history: history(epochs(1, 0), segment(1, 20, 1, 0)), origin: FromBackup, end: 30, lost: 10},
		"uploaded beyond the backup":     {generation: backup, history: history(epochs(1, 0), segment(1, 35, 1, 0)), origin: FromSegments, end: 35, lost: 5},
		"the backup's records expired":   {generation: backup, start: 33, origin: FromSegments, end: 33, lost: 7},
		"the segments have a hole": {
			generation: backup, history: history(epochs(1, 0), segment(1, 10, 1, 0), segment(2, 30, 1, 20)), origin: FromBackup, end: 30, lost: 10,
		},
		"an unclean election replaced the backup's records": {
			generation: backup, history: history(epochs(1, 0, 2, 5), segment(1, 20, 1, 0, 2, 5)), origin: FromSegments, end: 20, lost: 20,
		},
		"the first segment is missing": {history: history(epochs(1, 0), segment(2, 40, 1, 15)), start: 5, origin: FromSegments, end: 40, lost: 10},
		"a segment after the report is incomplete": {
			history: history(epochs(1, 0), segment(1, 45, 1, 0)), unusable: []format.Position{{Key: key, Epoch: 1, End: 60}, {Key: key, End: 90}},
			origin: FromSegments, end: 45, lost: 15,
		},
	} {
		s := survey(t)
		s.Generations, c.history.Unusable = map[format.Key]*format.Generation{}, c.unusable
		if c.generation != nil {
			s.Generations[key] = c.generation
		}
		s.Positions = format.LatestPositions([]format.Position{
			{Key: key, Epoch: 1, Start: c.start, End: 40, AtMs: 1}, {Key: format.Key{TopicID: kafka.TopicID{9}}, End: 7, AtMs: 1},
		})
		decide(s, c.history)
		p, err := Build(s, Target{Brokers: []kafka.BrokerID{1}})
		check(t, err)
		summary := p.Summary()
		if got := summary.Topics[1]; got.Origin != c.origin || got.Partitions[0].End != c.end || got.LostOffsets != c.lost || summary.UnknownOffsets != 7 {
			t.Errorf("%s: got %+v and %d offsets of unknown partitions", name, got, summary.UnknownOffsets)
		}
	}
}
