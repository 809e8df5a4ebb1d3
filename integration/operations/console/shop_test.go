//go:build processes

package console

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/process"
	"kvorum/internal/testkit/testoauth"
)

// shop is the reference cluster with the topics, users, producers and consumers of a fictional shop.
type shop struct {
	testing.TB
	ctx        context.Context
	deployment *cluster.Deployment
	brokers    []*cluster.Node
	client     *kgo.Client
	admin      *kadm.Client
	file       string // path of the client properties file
	// provider is the OAuth provider through which users can also log in.
	provider *testoauth.Provider
}

// topics maps the shop's topics to their partition counts, except for the README's topic orders. All have replication factor 3.
var topics = map[string]int32{"payments": 3, "shipments": 3, "customers": 3, "page-views": 6, "invoices": 1}

// anna is a support employee with permission to read the topic orders.
const anna, annasPassword = "anna", "annas-own"

// openShop starts the README's three-node cluster, with racks and OAuth in addition. The i-th node also gets the configs in more[i].
func openShop(t testing.TB, more ...string) *shop {
	t.Helper()
	d := cluster.FormatReference(t.Context(), t, cluster.Binary(t), nil)
	s := &shop{TB: t, ctx: d.Context(t.Context()), deployment: d, brokers: d.Brokers, file: filepath.Join(d.Dir, "admin.properties"),
		provider: testoauth.At(t, crossSiteHost, time.Hour)}
	for i, n := range d.Nodes {
		addLine(t, n.PropertiesFile(), strings.Join([]string{
			fmt.Sprintf("broker.rack=berlin-%c", 'a'+i), "listener.name.clients.sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
			"sasl.oauthbearer.jwks.endpoint.url=" + s.provider.Keys, "sasl.oauthbearer.expected.issuer=" + s.provider.URL,
			"sasl.oauthbearer.expected.audience=" + testoauth.Audience,
		}, "\n"))
		if i < len(more) {
			addLine(t, n.PropertiesFile(), more[i])
		}
	}
	d.Start(t.Context())
	s.client = s.newClient("checkout-1", kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	s.admin = kadm.NewClient(s.client)
	s.populate()
	return s
}

func addLine(t testing.TB, file, line string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(file, append(text, line+"\n"...), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// newClient returns a client of the shop cluster with the given client ID.
func (s *shop) newClient(id string, o ...kgo.Opt) *kgo.Client {
	s.Helper()
	return s.deployment.NewClient(append(o, kgo.ClientID(id))...)
}

// populate creates the topics, users, ACLs and quotas.
func (s *shop) populate() {
	s.Helper()
	week, compact := "604800000", "compact"
	for name, partitions := range topics {
		configs := map[string]*string{"retention.ms": &week}
		if name == "customers" {
			configs = map[string]*string{"cleanup.policy": &compact}
		}
		if _, err := s.admin.CreateTopic(s.ctx, partitions, 3, configs, name); err != nil {
			s.Fatal(err)
		}
	}
	if _, err := s.admin.AlterTopicConfigs(s.ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: &week}}, cluster.Topic); err != nil {
		s.Fatal(err)
	}
	for user, password := range map[string]string{anna: annasPassword, "checkout": "c", "billing": "b", "warehouse": "w"} {
		_, err := s.admin.AlterUserSCRAMs(s.ctx, nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}})
		if err != nil {
			s.Fatal(err)
		}
	}
	for _, e := range []struct {
		user, topic, group string
		operation          kadm.ACLOperation
	}{{"checkout", "orders", "", kadm.OpWrite}, {"billing", "orders", "billing", kadm.OpRead}, {"billing", "invoices", "", kadm.OpWrite},
		{"warehouse", "shipments", "warehouse", kadm.OpRead}, {anna, "orders", "", kadm.OpRead}} {
		entry := kadm.NewACLs().Allow("User:" + e.user).AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral).Operations(e.operation).Topics(e.topic)
		if e.group != "" {
			entry = entry.Groups(e.group)
		}
		if _, err := s.admin.CreateACLs(s.ctx, entry); err != nil {
			s.Fatal(err)
		}
	}
	quota := kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: kadm.StringPtr("checkout")}},
		Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 20e6}}}
	if _, err := s.admin.AlterClientQuotas(s.ctx, []kadm.AlterClientQuotaEntry{quota}); err != nil {
		s.Fatal(err)
	}
}

// order returns the i-th sample order record.
func order(i int, topic string) *kgo.Record {
	goods := []string{"green tea", "oat milk", "dark bread", "plum jam"}
	return &kgo.Record{Topic: topic, Key: fmt.Appendf(nil, "%d", 48210+i),
		Value:   fmt.Appendf(nil, `{"order":%d,"goods":%q,"pieces":%d,"total":"%d.%02d"}`, 48210+i, goods[i%len(goods)], 1+i%5, 3+i%40, i*7%100),
		Headers: []kgo.RecordHeader{{Key: "trace", Value: fmt.Appendf(nil, "%08x", i*2654435761)}}}
}

// startTraffic runs producers and consumers until the test ends. pace returns the size of batch i and the pause that follows it.
func (s *shop) startTraffic(pace func(i int) (records int, pause time.Duration)) {
	s.Helper()
	ctx, stop := context.WithCancel(s.ctx)
	var working sync.WaitGroup
	s.Cleanup(func() { stop(); working.Wait() })
	working.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			records, pause := pace(i)
			var all []*kgo.Record
			for j := range records {
				all = append(all, order(i*7+j, []string{"orders", "orders", "payments", "page-views", "shipments"}[j%5]))
			}
			if err := s.client.ProduceSync(ctx, all...).FirstErr(); err != nil && ctx.Err() == nil {
				s.Errorf("produce: %v", err)
			}
			select {
			case <-ctx.Done():
			case <-time.After(pause):
			}
		}
	})
	for id, of := range map[string][2]string{"billing-1": {"billing", "orders"}, "billing-2": {"billing", "orders"}, "warehouse-1": {"warehouse", "shipments"}} {
		c := s.newClient(id, kgo.ConsumerGroup(of[0]), kgo.ConsumeTopics(of[1]), kgo.AutoCommitInterval(500*time.Millisecond))
		working.Go(func() {
			for ctx.Err() == nil {
				c.PollFetches(ctx)
			}
		})
	}
}

// console starts `kvorum console` for this cluster and returns the URL that it prints.
func (s *shop) console(words ...string) string {
	s.Helper()
	return s.consoleAt(loopback.Address(s), words...)
}

// consoleAt is like console, but listens at the given loopback address.
func (s *shop) consoleAt(listen string, words ...string) string {
	s.Helper()
	_, port, _ := strings.Cut(listen, ":")
	log := filepath.Join(s.TempDir(), "console.log")
	words = append([]string{"console", "-b", s.brokers[0].Client, "--port", port}, words...)
	if s.file != "" {
		words = append(words, "--command-config", s.file)
	}
	p := process.Start(s, process.Spec{Name: "console", Path: s.brokers[0].Binary, Log: log, Args: words})
	address := ""
	peer.WaitReady(s.ctx, s, "console", p, func(context.Context) error {
		text, err := os.ReadFile(log)
		if before, _, whole := strings.Cut(string(text), "\n"); whole {
			address = before
		} else if err == nil {
			err = errors.New("the console has not printed its URL yet")
		}
		return err
	})
	return address
}

// awaitCommit waits until a group has committed an offset.
func (s *shop) awaitCommit(group string) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.ctx, waitTimeout)
	defer cancel()
	for {
		offsets, err := s.admin.FetchOffsets(ctx, group)
		if err == nil && len(offsets) > 0 {
			return
		}
		if ctx.Err() != nil {
			s.Fatalf("group %s has no committed offsets: %v", group, err)
		}
	}
}
