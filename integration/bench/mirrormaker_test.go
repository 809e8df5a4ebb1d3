package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/process"
)

const mirrorMaker side = "MirrorMaker 2 (4.3.1)"

// connectWorker is a Kafka Connect worker that runs MirrorMaker 2. It stays up for the whole benchmark, so that its JVM stays warm.
type connectWorker struct {
	*mirrorSites
	process *process.Process
	rest    string
}

func startConnectWorker(t *testing.T, sites *mirrorSites) *connectWorker {
	t.Helper()
	kit, w := peer.Require(t, peer.V43), &connectWorker{mirrorSites: sites, rest: loopback.Address(t)}
	const converter = "org.apache.kafka.connect.converters.ByteArrayConverter"
	properties := []string{
		"bootstrap.servers=" + strings.Join(sites.destination.clients, ","), "group.id=mirrormaker", "listeners=http://" + w.rest,
		"key.converter=" + converter, "value.converter=" + converter, "header.converter=" + converter,
		"offset.storage.topic=connect-offsets", "status.storage.topic=connect-status", "config.storage.topic=connect-configs",
		"plugin.path=" + kit.MirrorMakerPlugin(t), "plugin.discovery=service_load",
	}
	path := filepath.Join(t.TempDir(), "connect.properties")
	if err := os.WriteFile(path, []byte(strings.Join(properties, "\n")), 0o644); err != nil {
		t.Fatal(err)
	}
	w.process = kit.StartWorker(t, path)
	return w
}

// Process implements running.
func (w *connectWorker) Process() *process.Process { return w.process }

func (w *connectWorker) implementation() side { return mirrorMaker }
func (w *connectWorker) processes() []running { return append(w.mirrorSites.processes(), w) }

// copyTopic creates a MirrorSourceConnector with large batches, the source's compression, and the defaults acks=all and linger.ms=5.
func (w *connectWorker) copyTopic(t *testing.T, topic string) (target string, remove func()) {
	t.Helper()
	alias := name()
	target = alias + "." + topic
	createOn(t, w.destination.clients[0], target, mirrorPartitions, 3)
	w.request(t, http.MethodPut, "/connectors/"+alias+"/config", map[string]string{
		"connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector", "tasks.max": "3", "topics": topic,
		"source.cluster.alias": alias, "source.cluster.bootstrap.servers": w.source.Listener,
		"target.cluster.alias": "destination", "target.cluster.bootstrap.servers": strings.Join(w.destination.clients, ","),
		"replication.factor": "3", "offset-syncs.topic.replication.factor": "1", "sync.topic.acls.enabled": "false",
		"source.consumer.max.poll.records": "5000", "source.consumer.receive.buffer.bytes": "-1",
		"producer.override.compression.type": "lz4", "producer.override.batch.size": "524288", "producer.override.buffer.memory": "67108864",
		"producer.override.send.buffer.bytes": "-1", "producer.override.enable.idempotence": "true",
	})
	return target, func() {
		w.request(t, http.MethodDelete, "/connectors/"+alias, nil)
		removeOn(t, w.destination.clients[0], target)
	}
}

// request repeats a request to the REST API until it succeeds. The worker rejects requests while it starts or rebalances.
func (w *connectWorker) request(t *testing.T, method, path string, config map[string]string) {
	t.Helper()
	body, err := json.Marshal(config)
	if err != nil {
		t.Fatal(err)
	}
	awaitMirror(t, func(ctx context.Context) error {
		if !w.process.Running() {
			t.Fatalf("the worker has exited: %v", w.process.Err())
		}
		request, err := http.NewRequestWithContext(ctx, method, "http://"+w.rest+path, bytes.NewReader(body))
		if err != nil {
			return err
		}
		request.Header.Set("Content-Type", "application/json")
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if err == nil && response.StatusCode/100 != 2 {
			err = fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
		}
		return err
	})
}
