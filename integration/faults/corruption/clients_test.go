//go:build processes

package corruption

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	segmentio "github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl/scram"

	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
	"kvorum/security/login"
)

// readKeys returns the keys of count records from an offset on, including aborted records.
type readKeys func(ctx context.Context, from int64, count int) ([]string, error)

// consumeWithOtherClients reads a partition to its end from each offset, with the clients other than franz-go.
func (f *fixture) consumeWithOtherClients(p *partition, offsets ...int64) {
	for name, connect := range map[string]func(*testing.T, *partition) readKeys{"java": f.javaConsumer, "kcat": f.kcat, "kafka-go": f.kafkaGo} {
		f.t.Run(name, func(t *testing.T) {
			read := connect(t, p)
			ctx, cancel := context.WithTimeout(f.ctx, healTimeout)
			defer cancel()
			for _, from := range offsets {
				var want []string
				for _, r := range p.records {
					if r.Offset >= from {
						want = append(want, string(r.Key))
					}
				}
				if got, err := read(ctx, from, len(want)); err != nil || !slices.Equal(got, want) {
					t.Errorf("from offset %d: got the keys %q, %v; want %q", from, got, err, want)
				}
			}
		})
	}
}

const adminProperties = "admin.properties"

func (f *fixture) credentials() (user, password string) {
	match := regexp.MustCompile(`username="(.*?)" password="(.*?)"`).FindStringSubmatch(f.Properties(adminProperties)["sasl.jaas.config"])
	return match[1], match[2]
}

func (f *fixture) javaConsumer(t *testing.T, p *partition) readKeys {
	driver := peer.Require(t, peer.V44).StartDriver(t)
	return func(ctx context.Context, from int64, count int) ([]string, error) {
		out, err := driver.Tool(ctx, peer.ConsoleConsumer, "--bootstrap-server", f.Bootstrap()[0], "--command-config", filepath.Join(f.Dir, adminProperties),
			"--topic", p.topic.name, "--partition", fmt.Sprint(p.index), "--offset", fmt.Sprint(from), "--max-messages", fmt.Sprint(count),
			"--command-property", "max.partition.fetch.bytes=1", "--formatter-property", "print.key=true", "--formatter-property", "print.value=false")
		if err == nil && out.Exit != 0 {
			err = fmt.Errorf("the console consumer failed: %s", out.Stderr)
		}
		return strings.Fields(out.Stdout), err
	}
}

func (f *fixture) kcat(t *testing.T, p *partition) readKeys {
	testtier.Peers(t)
	_, err := exec.LookPath("kcat")
	testtier.Needs(t, "kcat", err)
	user, password := f.credentials()
	properties := f.Properties(adminProperties)
	return func(ctx context.Context, from int64, count int) ([]string, error) {
		args := []string{"-Cq", "-b", f.Bootstrap()[0], "-t", p.topic.name, "-p", fmt.Sprint(p.index), "-o", fmt.Sprint(from), "-c", fmt.Sprint(count), "-f", `%k\n`}
		for _, option := range []string{
			"security.protocol=sasl_ssl", "sasl.mechanisms=" + properties["sasl.mechanism"], "sasl.username=" + user, "sasl.password=" + password,
			"ssl.ca.pem=" + properties["ssl.truststore.certificates"], "isolation.level=read_uncommitted", "check.crcs=true", "max.partition.fetch.bytes=1",
		} {
			args = append(args, "-X", option)
		}
		out, err := exec.CommandContext(ctx, "kcat", args...).CombinedOutput()
		return strings.Fields(string(out)), err
	}
}

func (f *fixture) kafkaGo(t *testing.T, p *partition) readKeys {
	settings, err := login.FromProperties(f.Properties(adminProperties))
	if err != nil {
		t.Fatal(err)
	}
	user, password := f.credentials()
	mechanism, err := scram.Mechanism(scram.SHA512, user, password)
	if err != nil {
		t.Fatal(err)
	}
	address := f.Nodes[p.replicas[0]-1].Client
	host, _, _ := net.SplitHostPort(address)
	return func(ctx context.Context, from int64, count int) (keys []string, _ error) {
		reader := segmentio.NewReader(segmentio.ReaderConfig{
			Brokers: []string{address}, Topic: p.topic.name, Partition: int(p.index), MaxWait: 500 * time.Millisecond,
			Dialer: &segmentio.Dialer{TLS: settings.TLS(host), SASLMechanism: mechanism},
		})
		defer reader.Close()
		err := reader.SetOffset(from)
		for err == nil && len(keys) < count {
			var m segmentio.Message
			if m, err = reader.ReadMessage(ctx); err == nil && m.Key[0] != 0 { // kafka-go also delivers transaction markers.
				keys = append(keys, string(m.Key))
			}
		}
		return keys, err
	}
}
