package node_test

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/undelete"
	"kvorum/config"
	"kvorum/internal/loglimit"
	"kvorum/node"
)

// runLogged runs a node. stop stops it and returns its log.
func runLogged(t *testing.T, cfg *config.Node) (at node.Serving, stop func() string) {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ready, done := make(chan node.Serving, 1), make(chan struct{})
	go func() {
		defer close(done)
		defer func() { _ = file.Close() }()
		if err := node.Run(ctx, cfg, node.Options{Logger: slog.New(slog.NewTextHandler(file, nil)), Ready: func(s node.Serving) { ready <- s }}); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() { <-done })
	select {
	case at = <-ready:
	case <-done:
		t.FailNow()
	}
	return at, func() string {
		cancel()
		<-done
		text, err := os.ReadFile(file.Name())
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
}

func TestGroupIDsStayTextInMetricsAndLogs(t *testing.T) {
	t.Parallel()
	const group, escaped = "b\xfcro\n\x1b[2J", `b\xfcro\n\x1b[2J`
	at, stop := runLogged(t, combined(t, "kvorum.metrics.listener=127.0.0.1:0"))
	produce(t.Context(), t, at.Client.String(), 0, 1)
	consumer := client(t, at.Client.String(), kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders"), kgo.ClientID(group))
	if err := consumer.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	status, page := get(t.Context(), t, at.HTTP, "/metrics")
	if want := `consumergroup="` + strings.ReplaceAll(escaped, `\`, `\\`); status != http.StatusOK || !strings.Contains(page, want) {
		t.Errorf("got status %d, want 200 and %s", status, want)
	}
	consumer.Close()
	if log := stop(); strings.Contains(log, "\x1b") || strings.Contains(log, "\xfc") || !strings.Contains(log, escaped) {
		t.Errorf("the log does not have the escaped group ID: %q", log)
	}
}

func TestRejectedAutoCreationDoesNotFloodTheLog(t *testing.T) {
	t.Parallel()
	start := time.Now()
	at, stop := runLogged(t, combined(t, "default.replication.factor=3"))
	broker := client(t, at.Client.String()).SeedBrokers()[0]
	for range 500 {
		req := &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}}
		if _, err := broker.Request(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	log := stop()
	for _, line := range []string{"failed to auto-create topic", "api=CreateTopics"} {
		if n, limit := strings.Count(log, line), loglimit.Burst+int(time.Since(start).Seconds()); n == 0 || n > limit {
			t.Errorf("got %d lines with %q, want 1 to %d", n, line, limit)
		}
	}
}

func TestOnlyAnOperatorsMarkersAreAudited(t *testing.T) {
	t.Parallel()
	at, stop := runLogged(t, combined(t))
	produce(t.Context(), t, at.Client.String(), 0, 1)
	for _, id := range []string{"broker-2-transactions", "broker-3-txn-marker-sender", "operator"} {
		req := &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{
			{ProducerID: 77, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "orders", Partitions: []int32{0}}}},
		}}
		if _, err := client(t, at.Client.String(), kgo.ClientID(id)).SeedBrokers()[0].Request(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	if log := stop(); strings.Count(log, "topic:orders (abort producer 77 in partitions [0])") != 1 || !strings.Contains(log, "client_id=operator") {
		t.Errorf("want one audit line, for the operator:\n%s", log)
	}
}

func TestDeletedTopicsRequireTopicPermissions(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	at, stop := runLogged(t, combined(t, "authorizer.class.name="+config.StandardAuthorizer, "allow.everyone.if.no.acl.found=true"))
	produce(ctx, t, at.Client.String(), 0, 1)
	operator, access := kadm.NewClient(client(t, at.Client.String())), admin.Access{Brokers: []string{at.Client.String()}, Timeout: testTimeout}
	if _, err := operator.DeleteTopic(ctx, "orders"); err != nil {
		t.Fatal(err)
	}
	grant := func(acl *kadm.ACLBuilder) {
		t.Helper()
		if created, err := operator.CreateACLs(ctx, acl.Allow("User:ANONYMOUS").AllowHosts()); err != nil || created[0].Err != nil {
			t.Fatal(created, err)
		}
		for deadline := time.Now().Add(testTimeout); ; time.Sleep(time.Millisecond) {
			if found, err := operator.DescribeACLs(ctx, acl); err == nil && len(found[0].Described) > 0 {
				return
			} else if time.Now().After(deadline) {
				t.Fatal("the broker has not applied the ACL:", err)
			}
		}
	}
	grant(kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral).Clusters().Operations(kadm.OpAlter, kadm.OpClusterAction))
	for _, step := range []struct {
		operation kadm.ACLOperation
		want      string
	}{{kadm.OpDescribe, "needs DESCRIBE_CONFIGS"}, {kadm.OpDescribeConfigs, "requires DELETE"}, {kadm.OpDelete, ""}} {
		grant(kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral).Topics("orders").Operations(step.operation))
		if _, err := undelete.PurgeTopic(ctx, access, "orders"); (err == nil) != (step.want == "") || err != nil && !strings.Contains(err.Error(), step.want) {
			t.Errorf("with %s: got error %v, want %q", step.operation, err, step.want)
		}
	}
	if _, err := undelete.PurgeTopic(ctx, access, "oapJ-ZjVT2CS8i1wBqAv2Q"); err == nil || !strings.Contains(err.Error(), "DELETE on the cluster") {
		t.Errorf("purging an unknown topic ID: got error %v", err)
	}
	if log := stop(); strings.Count(log, "api=DeletedTopics") != 3 || strings.Count(log, "topic:orders (purge)") != 2 {
		t.Errorf("want audit lines for the denied purges and the allowed purge:\n%s", log)
	}
}
