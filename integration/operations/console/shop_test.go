package console

import (
	"context"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"maps"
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
	"kvorum/internal/testcert"
	"kvorum/internal/testoauth"
)

// shop is the secured cluster of a fictional shop, with its producers and consumers.
type shop struct {
	testing.TB
	ctx     context.Context
	secured *cluster.Secured
	brokers []*cluster.Node
	client  *kgo.Client
	admin   *kadm.Client
	file    string // path of the client properties file
	// provider is the OAuth provider through which users can also log in.
	provider *testoauth.Provider
}

// topics maps the shop's topics to their partition counts. All have replication factor 3.
var topics = map[string]int32{"orders": 6, "payments": 3, "shipments": 3, "customers": 3, "page-views": 6, "invoices": 1}

// anna is a support employee with permission to read the topic orders.
const anna, annasPassword = "anna", "annas-own"

// openShop starts the shop cluster with the given number of controllers.
func openShop(t testing.TB, controllers int) *shop {
	t.Helper()
	s := &shop{TB: t, secured: cluster.NewSecured(t), file: filepath.Join(t.TempDir(), "client.properties")}
	pair := s.secured.CA.Issue(t, pkix.Name{CommonName: "shop"}, 300*24*time.Hour) // A shorter validity would trigger an expiry warning.
	if err := os.WriteFile(s.secured.Keys, testcert.PEM(t, pair), 0o600); err != nil {
		t.Fatal(err)
	}
	s.ctx = peer.WithClientOptions(t.Context(), s.secured.Client()...)
	quorum := cluster.FormatKvorum(s.ctx, t, cluster.Options{Size: controllers, Properties: s.secured.Properties(), Scram: s.secured.Scram()})
	properties := s.secured.Properties()
	s.provider = testoauth.At(t, crossSiteHost, time.Hour)
	maps.Copy(properties, map[string]string{
		"sasl.enabled.mechanisms": "SCRAM-SHA-512,OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url": s.provider.Keys,
		"sasl.oauthbearer.expected.issuer": s.provider.URL, "sasl.oauthbearer.expected.audience": testoauth.Audience,
	})
	maps.Copy(properties, map[string]string{"min.insync.replicas": "2", "group.share.record.lock.duration.ms": "15000"})
	s.brokers = quorum.FormatKvorumBrokers(s.ctx, t, 3, properties)
	for i, b := range s.brokers {
		addLine(t, b.PropertiesFile(), fmt.Sprintf("broker.rack=berlin-%c", 'a'+i))
	}
	quorum.Start(s.ctx, t)
	quorum.RunKvorumBrokers(s.ctx, t, s.brokers)
	s.client = s.newClient("checkout-1", kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	s.admin = kadm.NewClient(s.client)
	login := fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;",
		cluster.SecuredUser, cluster.SecuredPassword)
	text := "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=" + login +
		"\nssl.truststore.type=PEM\nssl.truststore.location=" + s.secured.Trusted + "\n"
	if err := os.WriteFile(s.file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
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
	o = append(append(o, s.secured.Client()...), kgo.SeedBrokers(s.brokers[0].Client), kgo.ClientID(id))
	c, err := kgo.NewClient(o...)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(c.Close)
	return c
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
