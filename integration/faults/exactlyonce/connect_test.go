//go:build processes

package exactlyonce

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/process"
)

const (
	linesTopic  = "lines"
	sourceTopic = "connect-offsets" // stores Connect's source offsets
	// lineBytes is the fixed length of a line in the file, so that a file position determines the line number.
	lineBytes = 10
)

// source is a growing file and a Kafka Connect worker that writes the file's lines to a topic.
type source struct {
	*testCluster
	file       string
	written    atomic.Int64 // number of lines
	rest       string       // address of the worker's REST API
	properties string
	process    *process.Process
	races      int // number of times that restartAfterRace has restarted the task
}

// TestConnect runs an exactly-once source connector (KIP-618) that copies a file to a topic, while nodes and occasionally the worker are killed. Each
// line must appear once and in order, and the committed source offset must be the end of the last line. Two rounds take 20 s.
func TestConnect(t *testing.T) {
	w := start(t)
	w.create(linesTopic, 1)
	s := &source{testCluster: w, file: filepath.Join(t.TempDir(), "lines"), rest: loopback.Address(t)}
	s.grow()
	s.configure()
	s.startWorker()
	s.create()
	w.topics = append(w.topics, sourceTopic)
	live := w.follow(linesTopic)
	n, workers := rounds(t), 0
	for round := range n {
		s.awaitLines(live)
		w.kill()
		if (round+1)%killProgramEvery == 0 {
			s.process.Kill()
			s.startWorker()
			workers++
		}
	}
	s.awaitLines(live)
	s.process.Kill()
	w.settle()
	lines := s.check()
	w.fail(linesTopic+", as read during the test", live.violations())
	t.Logf("killed %d nodes and %d workers: %d records acknowledged as lines of a file, each exactly once and in order", n, workers, lines)
}

// grow appends lines to the file until the test ends.
func (s *source) grow() {
	s.t.Helper()
	file, err := os.Create(s.file)
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(s.ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			var text strings.Builder
			from := s.written.Load()
			for i := range int64(10) {
				fmt.Fprintf(&text, "%0*d\n", lineBytes-1, from+i)
			}
			if _, err := file.WriteString(text.String()); err != nil {
				s.t.Error(err)
				return
			}
			s.written.Add(10)
			time.Sleep(10 * time.Millisecond) // 1,000 lines per second
		}
	})
	s.t.Cleanup(func() {
		cancel()
		running.Wait()
		file.Close()
	})
}

// configure writes the worker's properties.
func (s *source) configure() {
	s.t.Helper()
	replicas := fmt.Sprint(len(s.nodes))
	p := map[string]string{
		"bootstrap.servers": strings.Join(s.Bootstrap(), ","), "group.id": "connect", "listeners": "http://" + s.rest,
		"exactly.once.source.support": "enabled",
		"key.converter":               "org.apache.kafka.connect.storage.StringConverter",
		"value.converter":             "org.apache.kafka.connect.storage.StringConverter",
		"offset.storage.topic":        sourceTopic, "offset.storage.partitions": "1", "offset.storage.replication.factor": replicas,
		"status.storage.topic": "connect-status", "status.storage.partitions": "1", "status.storage.replication.factor": replicas,
		"config.storage.topic": "connect-configs", "config.storage.replication.factor": replicas,
		"plugin.path": s.kit.Jar(s.t, "connect-file"), "plugin.discovery": "service_load",
		// Detect a killed worker quickly, and do not delay the rebalance for its return.
		"session.timeout.ms": "6000", "heartbeat.interval.ms": "1000", "scheduled.rebalance.max.delay.ms": "0",
	}
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(p)) {
		fmt.Fprintf(&text, "%s=%s\n", key, p[key])
	}
	s.properties = filepath.Join(s.t.TempDir(), "connect.properties")
	if err := os.WriteFile(s.properties, []byte(text.String()), 0o644); err != nil {
		s.t.Fatal(err)
	}
}

// startWorker starts the Connect worker.
func (s *source) startWorker() {
	s.t.Helper()
	s.process = s.kit.Start(s.t, "Kafka Connect", s.properties+".log", peer.ConnectDistributed, s.properties)
}

// create creates the connector.
func (s *source) create() {
	s.t.Helper()
	config, err := json.Marshal(map[string]string{
		"connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector", "tasks.max": "1", "file": s.file, "topic": linesTopic,
		"exactly.once.support": "required", "transaction.boundary": "poll",
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.Eventually("Kafka Connect accepts the connector", func(ctx context.Context) error {
		_, err := s.request(ctx, http.MethodPut, "/connectors/lines/config", config)
		return err
	})
}

// request sends a request to the worker's REST API and returns the response body.
func (s *source) request(ctx context.Context, method, path string, body []byte) (string, error) {
	if !s.process.Running() {
		s.t.Fatalf("the worker has exited: %v", s.process.Err())
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+s.rest+path, bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, text)
	}
	return string(text), err
}

// awaitLines waits until the consumer has read a line written after this call. It fails the test if the connector's task fails,
// unless the client's own race caused that.
func (s *source) awaitLines(live *numbers) {
	s.t.Helper()
	now := s.written.Load()
	s.Eventually("new lines arrive", func(ctx context.Context) error {
		if live.upTo(0) > now {
			return nil
		}
		status, err := s.request(ctx, http.MethodGet, "/connectors/lines/status", nil)
		if strings.Contains(status, "InvalidTxnStateException") {
			err = s.restartAfterRace(ctx)
		} else if strings.Contains(status, `"FAILED"`) {
			s.t.Fatalf("the connector has failed: %s", status)
		}
		return fmt.Errorf("consumed %d of %d lines; connector status: %s, %v", live.upTo(0), now, status, err)
	})
}

// earlyCommit is what the Java producer logs if it has sent EndTxn before the transaction's records. Apache Kafka also rejects such a commit
// (docs/operate/transactions.md). The same error in a Produce response is not fatal, and after a timely EndTxn no batch is left to abort.
var earlyCommit = regexp.MustCompile(`Aborting producer batches due to fatal error.*\n.*InvalidTxnStateException`)

// restartAfterRace restarts the task once for each early commit in the worker's log. A task that has failed for another reason stays failed.
func (s *source) restartAfterRace(ctx context.Context) error {
	log, err := os.ReadFile(s.process.Log())
	if err != nil || len(earlyCommit.FindAllIndex(log, -1)) == s.races {
		return err
	}
	if _, err := s.request(ctx, http.MethodPost, "/connectors/lines/tasks/0/restart", nil); err != nil {
		return err
	}
	s.races++
	return nil
}

// check compares the lines in the topic with the committed source offset, and returns the number of lines.
func (s *source) check() int64 {
	s.t.Helper()
	var all numbers
	s.read(linesTopic, func(r *kgo.Record) { all.observe(r.Partition, r.Offset, string(r.Value)) })
	s.fail(linesTopic, all.violations())
	var committed struct{ Position int64 }
	s.read(sourceTopic, func(r *kgo.Record) {
		if err := json.Unmarshal(r.Value, &committed); err != nil {
			s.t.Errorf("%s has %q at offset %d: %v", sourceTopic, r.Value, r.Offset, err)
		}
	})
	if lines := all.upTo(0); lines*lineBytes != committed.Position {
		s.t.Errorf("the topic has %d lines, but Kafka Connect committed file position %d, which is the end of line %d", lines, committed.Position,
			committed.Position/lineBytes)
	}
	return all.upTo(0)
}
