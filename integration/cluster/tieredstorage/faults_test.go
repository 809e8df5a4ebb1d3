//go:build processes

package tieredstorage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/broker/remote/object"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/tiering"
)

// TestBucketOutage removes the store. Producing and local reads must continue, the broker must keep what it could not copy, and health must report the
// outage. A consumer that starts during the outage must get all records afterwards.
func TestBucketOutage(t *testing.T) {
	f := start(t, 1)
	topic, shell := f.history("stranded", 3, first), f.shell()
	plain := f.CreateTopic("plain", map[string]string{"remote.storage.enable": "false"}, first)
	local := topic.Offset(tiering.EarliestLocal)
	restore := f.hide(f.store.Root)

	topic.Produce(3 * segment)
	plain.Produce(1)
	consumer := topic.Consumer(0)
	f.awaitRetriable(first, topic, 0)
	topic.Verify(local)
	results, err := f.Fetch(t.Context(), first, tiering.Position{Partition: topic.Partition}, tiering.Position{Partition: plain.Partition})
	if err != nil || results[1].ErrorCode != 0 || len(results[1].RecordBatches) == 0 {
		t.Errorf("a fetch that includes a remote offset returns no local records: %v", err)
	}
	f.awaitUnhealthy(shell, f.store.Root)
	f.wantOffset(topic, tiering.Earliest, 0)
	f.wantOffset(topic, tiering.EarliestLocal, local)

	restore()
	topic.Expect(consumer, topic.Records)
	topic.AwaitTiered()
	topic.Verify(0)
	f.AwaitSegments(f.store, topic.Topic, nil)
	f.Eventually("a healthy cluster", func(ctx context.Context) error {
		_, err := shell.Run(ctx, "kvorum cluster health")
		return err
	})
}

// TestLostBucket follows the action that health reports for permanently lost objects. No local record may be lost.
func TestLostBucket(t *testing.T) {
	f := start(t, 1)
	shell := f.shell()
	verify := func(ctx context.Context) (string, error) {
		return shell.Run(ctx, fmt.Sprintf("kvorum storage remote verify 'file://%s?prefix=%s'", f.store.Root, tiering.Prefix))
	}
	disable := map[string]string{"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"}
	topic, other := f.CreateTopic("retained", map[string]string{"local.retention.bytes": "-2"}, first), f.history("other", 2, first)
	topic.Produce(2 * segment)
	topic.AwaitOffset(tiering.EarliestPending, "reach the active segment", func(next int64) bool { return len(topic.From(next)) < segment })
	for _, name := range []string{topic.Topic, other.Topic} {
		directories, err := filepath.Glob(filepath.Join(f.store.Root, tiering.Prefix+name+"-*"))
		if err != nil || len(directories) != 1 {
			t.Fatalf("the bucket has the directories %v for topic %s: %v", directories, name, err)
		}
		f.hide(directories[0])
	}
	f.awaitUnhealthy(shell, "again when `kvorum storage remote verify` reports no missing objects")

	// A restarted broker keeps the finding for as long as it cannot repeat the check.
	f.brokers[0].Stop(t)
	restore := f.hide(f.store.Root)
	f.brokers[0].Start(t)
	f.brokers[0].WaitReady(t.Context(), t)
	if out, err := shell.Run(t.Context(), "kvorum cluster health"); err == nil || !strings.Contains(out, "lacks the segments that were uploaded earlier") {
		t.Errorf("after a restart, the health check ended with %v and printed:\n%s", err, out)
	}
	restore()

	// The other topic still blocks all deletions, so the catalog lists the lost segments of a topic that is not tiered.
	f.SetConfigs(topic.Topic, disable)
	if out, err := verify(t.Context()); err == nil || !strings.Contains(out, topic.String()) {
		t.Fatalf("the lost segments of %s are not reported: %v\n%s", topic, err, out)
	}
	f.SetConfigs(other.Topic, disable)
	f.Eventually("the lost segments to be deleted", func(ctx context.Context) error {
		_, err := verify(ctx)
		return err
	})
	f.SetConfigs(topic.Topic, map[string]string{"remote.storage.enable": "true", "local.retention.bytes": "1"})
	topic.AwaitTiered()
	topic.Verify(0)
}

// awaitUnhealthy waits until `kvorum cluster health` exits with status 2 and mentions a text.
func (f *fixture) awaitUnhealthy(shell *cluster.Shell, text string) {
	f.t.Helper()
	f.Eventually("health to report "+text, func(ctx context.Context) error {
		out, err := shell.Run(ctx, "kvorum cluster health")
		if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 2 || !strings.Contains(out, text) {
			return fmt.Errorf("it printed:\n%s", out)
		}
		return nil
	})
}

// TestFaultyObjects checks that a missing, truncated or corrupt object fails only the reads of its segment, with a retriable error, and that those reads
// succeed once the object is repaired.
func TestFaultyObjects(t *testing.T) {
	f := start(t, 1)
	truncate := func(data []byte) []byte { return data[:100] }
	flip := func(data []byte) []byte {
		data[len(data)/100] ^= 1
		return data
	}
	for name, c := range map[string]struct {
		kind   object.Kind
		change func([]byte) []byte // nil removes the object
	}{
		"missing-log":        {object.LogObject, nil},
		"missing-manifest":   {object.ManifestObject, nil},
		"truncated-log":      {object.LogObject, truncate},
		"truncated-manifest": {object.ManifestObject, truncate},
		"corrupt-log":        {object.LogObject, flip},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := f.in(t)
			topic := f.history(name, 3, first)
			faulty := f.AwaitSegments(f.store, name, nil)[1]
			path := filepath.Join(f.store.Root, faulty.Key(c.kind))
			data, err := os.ReadFile(path)
			f.NoError(err)
			restore := f.hide(path)
			if c.change != nil {
				f.NoError(os.WriteFile(path, c.change(data), 0o644))
			}
			f.awaitRetriable(first, topic, int64(faulty.Start))
			topic.Expect(topic.Consumer(0), topic.Records[:faulty.Start])
			topic.Verify(int64(faulty.Last) + 1)
			f.wantOffset(topic, tiering.Earliest, 0)
			restore()
			topic.Verify(0)
		})
	}
}

// TestWithoutControllers restarts a broker while no controller runs. It must serve remote records and accept new ones. It must not expire any until a
// controller has confirmed that it is still the leader.
func TestWithoutControllers(t *testing.T) {
	f := start(t, 1)
	topic := f.CreateTopic("unconfirmed", map[string]string{"retention.bytes": fmt.Sprint(4 * tiering.SegmentBytes)}, first)
	topic.Produce(3 * segment)
	topic.AwaitTiered()
	controller, b := f.quorum.Controllers[0], f.broker(first)
	controller.Kill()
	b.Kill()
	cluster.StartReady(f.t.Context(), f.t, b)

	for range 4 {
		topic.Produce(segment)
		topic.Verify(0)
	}
	f.wantOffset(topic, tiering.Earliest, 0)

	cluster.StartReady(f.t.Context(), f.t, controller)
	topic.AwaitTiered()
	start := topic.AwaitOffset(tiering.Earliest, "follow retention.bytes", func(start int64) bool { return len(topic.From(start)) < 5*segment })
	f.AwaitSegments(f.store, topic.Topic, tiering.AtOrAfter(start))
	topic.Verify(start)
}
