//go:build processes

package clients

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
)

// TestConnectAfterCutovers moves a Kafka Connect worker between two clusters. A worker starts only after it has read its three topics to the end. It must
// then find its connector, and continue at the stored position in the connector's file.
func TestConnectAfterCutovers(t *testing.T) {
	testtier.Soak(t)
	east, west := startSite(t), startSite(t)
	w := &connectWorker{t: t, kit: peer.Require(t, peer.V43), file: filepath.Join(t.TempDir(), "lines"), rest: loopback.Address(t)}
	w.copyLine(east, "source")
	west.mirrorFrom(east)
	west.mirror("promote", "--yes")
	w.copyLine(west, "promotion")
	west.mirror("reverse", "--yes")
	east.awaitCopy(west)
	east.mirror("failover", "--yes")
	w.copyLine(east, "failover")
	east.mirror("reverse", "--yes")
	west.mirror("reverse", "--yes")
	w.copyLine(west, "failback")
}

const linesTopic = mirrored + "lines"

// connectWorker copies a file to linesTopic.
type connectWorker struct {
	t          *testing.T
	kit        *peer.Kit
	file, rest string
	lines      []string
}

// copyLine appends a line to the file, and runs the worker on a cluster until the topic has each line exactly once.
func (w *connectWorker) copyLine(s *site, line string) {
	w.lines = append(w.lines, line)
	s.NoError(os.WriteFile(w.file, []byte(strings.Join(w.lines, "\n")+"\n"), 0o644))
	properties := []string{
		"bootstrap.servers=" + s.node.Bootstrap, "group.id=connect", "listeners=http://" + w.rest,
		"key.converter=org.apache.kafka.connect.storage.StringConverter", "value.converter=org.apache.kafka.connect.storage.StringConverter",
		"plugin.path=" + w.kit.Jar(w.t, "connect-file"), "plugin.discovery=service_load",
	}
	for _, store := range []string{"config", "offset", "status"} {
		properties = append(properties, store+".storage.topic="+mirrored+store, store+".storage.replication.factor=1")
	}
	path := filepath.Join(w.t.TempDir(), "connect.properties")
	s.NoError(os.WriteFile(path, []byte(strings.Join(properties, "\n")), 0o644))
	worker := w.kit.Start(w.t, "Kafka Connect", path+".log", peer.ConnectDistributed, path)
	if len(w.lines) == 1 {
		s.Eventually("Kafka Connect to accept the connector", w.createConnector)
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), s.Timeout)
	defer cancel()
	consumer := s.NewClient(kgo.ConsumeTopics(linesTopic))
	defer consumer.Close()
	var got []string
	for _, r := range cluster.Consume(ctx, w.t, consumer, len(w.lines)) {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, w.lines) {
		w.t.Fatalf("the topic has the lines %q, want %q", got, w.lines)
	}
	s.WaitUntil("Kafka Connect to be healthy", func() bool {
		status, _, err := cluster.Get(w.t.Context(), w.rest, "/health")
		return err == nil && status == http.StatusOK
	})
	_ = worker.Stop(time.Minute) // A JVM exits with status 143 after a clean shutdown. The next run checks that the position was stored.
}

func (w *connectWorker) createConnector(ctx context.Context) error {
	config := fmt.Sprintf(`{"connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector", "file": %q, "topic": %q}`, w.file, linesTopic)
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://"+w.rest+"/connectors/lines/config", strings.NewReader(config))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("create the connector: %s", resp.Status)
	}
	return nil
}
