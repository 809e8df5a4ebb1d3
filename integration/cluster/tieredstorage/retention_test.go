//go:build processes

package tieredstorage

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/integration/kit/tiering"
)

// copyLag checks that a segment is copied only when enough newer data follows it.
func (f *fixture) copyLag() {
	const lag = 2 * tiering.SegmentBytes
	topic := f.CreateTopic("lagging", map[string]string{
		"local.retention.bytes": "-2", "remote.copy.lag.bytes": fmt.Sprint(lag), "remote.copy.lag.ms": "86400000",
	}, third)
	topic.Produce(5 * segment)
	last := topic.AwaitOffset(tiering.LatestTiered, "reach the lag", func(last int64) bool { return len(topic.From(last+1)) < 3*segment })
	if newer := len(topic.From(last + 1)); newer < 2*segment-1 {
		f.t.Errorf("offset %d is remote, although only %d records follow it", last, newer)
	}
}

// quietTopicIsCopied checks that the age limit of uncopied records also applies to the active segment.
func (f *fixture) quietTopicIsCopied() {
	topic := f.CreateTopic("quiet", map[string]string{"local.retention.bytes": "-2"}, first)
	topic.Produce(3)
	f.SetBrokerConfigs(map[string]string{"kvorum.remote.copy.max.age.ms": "100"})
	defer f.SetBrokerConfigs(map[string]string{"kvorum.remote.copy.max.age.ms": "3600000"})
	topic.AwaitOffset(tiering.LatestTiered, "include the active segment", func(last int64) bool { return last == 2 })
}

// retentionBytes checks the size that retention keeps, also under a new leader that has both copies of some segments (KAFKA-20732).
func (f *fixture) retentionBytes() {
	const retained = 4 * segment
	topic := f.CreateTopic("sized", map[string]string{
		"retention.bytes": fmt.Sprint(retained * tiering.RecordBytes), "local.retention.bytes": fmt.Sprint(3 * tiering.SegmentBytes),
	}, first, second)
	var start int64
	for _, replicas := range [][]int32{{first, second}, {second, first}, {first, second}} {
		topic.Reassign(replicas...)
		topic.Produce(retained + segment)

		start = topic.AwaitOffset(tiering.Earliest, "follow retention.bytes", func(start int64) bool { return len(topic.From(start)) < retained+segment })
		f.AwaitSegments(f.store, topic.Topic, tiering.AtOrAfter(start))
		if start = topic.Offset(tiering.Earliest); len(topic.From(start)) < retained-1 {
			f.t.Fatalf("%d records remain, want at least %d", len(topic.From(start)), retained-1)
		}
	}
	topic.Verify(start)
	if _, err := f.fetch(f.t.Context(), first, topic, start-1); !errors.Is(err, kerr.OffsetOutOfRange) {
		f.t.Errorf("fetch an expired offset: got %v, want OFFSET_OUT_OF_RANGE", err)
	}
}

// retentionTime checks that retention deletes the remote segments whose records are all too old, and no others.
func (f *fixture) retentionTime() {
	topic := f.CreateTopic("aging", nil, second, third)
	const old, lead = 2*segment + 20, 50 * time.Minute // Retention counts from the arrival, unless the timestamp is later.
	topic.Produce(old)
	topic.NextTimestampMs = time.Now().Add(lead).UnixMilli()
	topic.Produce(2 * segment)
	topic.AwaitTiered()
	f.SetConfigs(topic.Topic, map[string]string{"retention.ms": "1000"})
	start := topic.AwaitOffset(tiering.Earliest, "follow retention.ms", func(start int64) bool { return start > old-segment })
	f.AwaitSegments(f.store, topic.Topic, tiering.AtOrAfter(start))
	if start > old {
		f.t.Errorf("the log starts at offset %d, but offset %d is within retention.ms", start, old)
	}
	topic.Verify(start)
}

// disableCopying checks that remote segments stay readable with remote.log.copy.disable, and that copying later resumes without a gap.
func (f *fixture) disableCopying() {
	topic := f.history("paused", 2, third, first)
	last := topic.Offset(tiering.LatestTiered)
	f.SetConfigs(topic.Topic, map[string]string{"remote.log.copy.disable": "true", "local.retention.bytes": "-2"})
	topic.Produce(2 * segment)
	topic.Verify(0)
	f.wantOffset(topic, tiering.LatestTiered, last)
	f.SetConfigs(topic.Topic, map[string]string{"remote.log.copy.disable": "false", "local.retention.bytes": "1"})
	topic.AwaitTiered()
	topic.Verify(0)
}

// disableAndEnable checks that disabling deletes exactly the remote records, and that the topic can be tiered again.
func (f *fixture) disableAndEnable() {
	topic := f.history("disabled", 3, first, third)
	local := topic.Offset(tiering.EarliestLocal)
	printed := f.shell().Must(f.t.Context(), "kvorum topic alter-config disabled -s remote.storage.enable=false -s remote.log.delete.on.disable=true")
	if want := fmt.Sprintf("permanently deletes offsets 0 to %d of disabled-0", local-1); !strings.Contains(printed, want) {
		f.t.Errorf("the command printed %q, want %q", printed, want)
	}
	f.AwaitSegments(f.store, topic.Topic, tiering.None)
	f.wantOffset(topic, tiering.Earliest, local)
	topic.Produce(2 * segment)
	topic.Verify(local)

	f.SetConfigs(topic.Topic, map[string]string{"remote.storage.enable": "true"})
	topic.Produce(segment)
	topic.AwaitTiered()
	topic.Reassign(third, first)
	f.wantOffset(topic, tiering.Earliest, local)
	topic.Verify(local)
}

// deleteAndRestoreTopic checks that a restored topic includes its remote records, and that a purge deletes them.
func (f *fixture) deleteAndRestoreTopic() {
	topic, shell := f.history("deleted", 3, second, first), f.shell()
	shell.Must(f.t.Context(), "kvorum topic delete "+topic.Topic)
	f.Eventually("the brokers to retain the deleted logs", func(context.Context) error {
		if len(f.localSegments(first, topic))+len(f.localSegments(second, topic)) > 0 {
			return errors.New("a replica is still open")
		}
		return nil
	})
	shell.Must(f.t.Context(), "kvorum topic restore "+topic.Topic)
	topic.AwaitISR(first, second)
	f.wantOffset(topic, tiering.Earliest, 0)
	topic.Verify(0)

	shell.Must(f.t.Context(), "kvorum topic delete --purge "+topic.Topic)
	f.AwaitSegments(f.store, topic.Topic, tiering.None)
}
