package node_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/config"
)

// TestAuditFile checks that a real node records allowed and denied client operations, with topic names, in its audit file.
func TestAuditFile(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
	defer cancel()
	path := filepath.Join(t.TempDir(), "audit", "audit.jsonl")
	address, stop := run(t, combined(t, "kvorum.audit.file="+path, "kvorum.audit.events=management,produce,consume",
		"authorizer.class.name="+config.StandardAuthorizer, "allow.everyone.if.no.acl.found=true"))
	produce(ctx, t, address, 0, 3)
	consume(ctx, t, address, 0, 3)
	operator := kadm.NewClient(client(t, address))
	created, err := operator.CreateACLs(ctx, kadm.NewACLs().Deny("User:ANONYMOUS").DenyHosts().Topics("secret").Operations(kadm.OpAll))
	if err != nil || created[0].Err != nil {
		t.Fatal(created, err)
	}
	if _, err := operator.ListTopics(ctx, "secret"); err == nil {
		t.Fatal("describing a denied topic succeeded")
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for line := range bytes.Lines(text) {
		recordEvent(t, seen, line)
	}
	for _, want := range []string{"ok CreateTopics topic orders", "ok Produce topic orders", "ok Fetch topic orders", "denied Metadata topic secret"} {
		if !seen[want] {
			t.Errorf("%q not found in the audit file; got %v", want, seen)
		}
	}
}

// recordEvent adds the status, operation and resources of an audit event to seen.
func recordEvent(t *testing.T, seen map[string]bool, line []byte) {
	t.Helper()
	var e struct {
		Status    string `json:"status_code"`
		API       struct{ Operation string }
		Resources []struct{ Type, Name string }
	}
	if err := json.Unmarshal(line, &e); err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	for _, r := range e.Resources {
		seen[strings.Join([]string{e.Status, e.API.Operation, r.Type, r.Name}, " ")] = true
	}
}

// TestAuditTopic checks that the audit topic receives events from before it was created, and that writing or reading it generates no further events.
func TestAuditTopic(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
	defer cancel()
	address, stop := run(t, combined(t, "kvorum.audit.topic=audit", "kvorum.audit.events=management,produce,consume"))
	produce(ctx, t, address, 0, 3)
	if _, err := createTopic(ctx, t, client(t, address), "audit", 2); err != nil {
		t.Fatal(err)
	}
	reader := client(t, address, kgo.ConsumeTopics("audit"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	seen := map[string]bool{}
	await := func(event string) {
		t.Helper()
		for !seen[event] {
			fetches := reader.PollFetches(ctx)
			if err := errors.Join(fetches.Err(), ctx.Err()); err != nil {
				t.Fatalf("%q not found in the audit topic; got %v: %v", event, seen, err)
			}
			fetches.EachRecord(func(r *kgo.Record) { recordEvent(t, seen, r.Value) })
		}
	}
	await("ok Produce topic orders")
	await("ok CreateTopics topic audit")
	consume(ctx, t, address, 0, 3)
	await("ok Fetch topic orders")
	if seen["ok Produce topic audit"] || seen["ok Fetch topic audit"] {
		t.Errorf("the audit topic has events about itself: %v", seen)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
}
