package auditfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"kvorum/config"
	"kvorum/internal/testkit/testtier"
	"kvorum/listener"
	"kvorum/protocol"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// soon is a generous timeout for a slow machine.
const soon = 20 * time.Second

// settings returns an audit configuration with a file in a temporary directory.
func settings(t *testing.T) *config.Audit {
	t.Helper()
	return &config.Audit{File: filepath.Join(t.TempDir(), "logs", "audit.jsonl"), MaxBytes: 1 << 20, Files: 3, Management: true}
}

func requester(user string) listener.Requester {
	return listener.Requester{Principal: protocol.Principal{Type: "User", Name: user}, Client: netip.MustParseAddr("10.0.0.1"), Listener: "CLIENTS"}
}

// denied returns a denied Fetch event for user.
func denied(user string) listener.AuditEvent {
	return listener.AuditEvent{Outcome: "denied", Operation: "Fetch", Requester: requester(user), Detail: "TOPIC_AUTHORIZATION_FAILED"}
}

// lines reads the events in a file.
func lines(t *testing.T, path string) (all []map[string]any) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(text) {
		var e map[string]any
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		all = append(all, e)
	}
	return all
}

// TestIdenticalEventsAreAggregated also checks that excluded events are omitted unless they were denied.
func TestIdenticalEventsAreAggregated(t *testing.T) {
	cfg := settings(t)
	cfg.Produces, cfg.ExcludedPrincipals = true, []string{"User:CN=monitor,O=ops"}
	trail := Open(cfg, 7, slog.New(slog.DiscardHandler))
	monitor := "CN=monitor,O=ops"
	for range 1000 {
		trail.Record(denied("mallory"))
		trail.Record(listener.AuditEvent{Kind: listener.AuditChanges, Outcome: "ok", Operation: "DeleteTopics", Requester: requester(monitor)})
	}
	trail.Record(denied(monitor))
	trail.Record(listener.AuditEvent{Kind: listener.AuditReads, Outcome: "ok", Operation: "Fetch", Requester: requester("waiting")})
	trail.Close()
	count := map[string]float64{}
	for _, e := range lines(t, cfg.File) {
		user := e["actor"].(map[string]any)["user"].(map[string]any)
		count[user["uid"].(string)] += e["count"].(float64)
	}
	if len(count) != 2 || count["User:mallory"] != 1000 || count["User:"+monitor] != 1 {
		t.Errorf("unexpected counts in the file: %v", count)
	}
}

// TestFloods checks that a flood of denials fills neither memory nor the file, and does not crowd out a change.
func TestFloods(t *testing.T) {
	cfg := settings(t)
	trail := Open(cfg, 7, slog.New(slog.DiscardHandler))
	const flood = 100_000
	for i := range flood {
		trail.Record(denied(fmt.Sprint("mallory", i)))
	}
	trail.Record(listener.AuditEvent{Kind: listener.AuditChanges, Outcome: "ok", Operation: "DeleteTopics", Requester: requester("alice")})
	trail.Close()
	all := lines(t, cfg.File)
	last := all[len(all)-1]["api"].(map[string]any)["operation"]
	if left := int(trail.flood.Load()); len(all)+left != flood+1 || len(all) > flood/10 || last != "DeleteTopics" {
		t.Errorf("got %d lines and %d dropped events, last operation %v", len(all), left, last)
	}
}

func TestAFloodDoesNotHideOtherPrincipals(t *testing.T) {
	for name, vary := range map[string]func(*listener.AuditEvent, string){
		"client IDs": func(e *listener.AuditEvent, s string) { e.ClientID = s },
		"claimed names": func(e *listener.AuditEvent, s string) {
			e.Kind, e.Outcome, e.Principal.Name = listener.AuditLogins, "failed", s
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg := settings(t)
			trail := Open(cfg, 7, slog.New(slog.DiscardHandler))
			for i := range 3000 {
				e := denied("mallory")
				if vary(&e, fmt.Sprint(i)); i == 2000 {
					e = denied("alice")
				}
				trail.Record(e)
				trail.Record(e)
			}
			trail.Close()
			content, err := os.ReadFile(cfg.File)
			dropped := map[string]uint64{"client IDs": 4000}[name] // Failed authentications are summarized instead.
			if found := bytes.Contains(content, []byte("alice")); !found || trail.written.Load() != 6000-dropped || trail.flood.Load() != dropped {
				t.Errorf("%s: found alice: %v, %d events written, %d dropped, error %v", name, found, trail.written.Load(), trail.flood.Load(), err)
			}
		})
	}
}

func TestUnauthenticatedFloodLosesNoEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := settings(t)
		trail := Open(cfg, 7, slog.New(slog.DiscardHandler))
		const flood = 30_000
		for i := range flood {
			e := denied(protocol.Anonymous.Name)
			switch e.ClientID = fmt.Sprint(i); i % 3 {
			case 1:
				e.Kind, e.Outcome, e.Principal.Name, e.Operation = listener.AuditLogins, "failed", e.ClientID, e.ClientID
			case 2:
				e.Kind, e.Outcome, e.NoEffect = listener.AuditChanges, "failed", true
			}
			if i >= flood/2 { // These addresses evict the events of the first one.
				e.Client = netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)})
			}
			trail.Record(e)
		}
		trail.Record(denied("alice"))
		trail.Close()
		all, total, ofFirst := lines(t, cfg.File), 0.0, 0.0
		for _, e := range all {
			if total += e["count"].(float64); e["src_endpoint"].(map[string]any)["ip"] == "10.0.0.1" {
				ofFirst += e["count"].(float64)
			}
		}
		if dropped := (Trails{trail}).Dropped(); dropped > 0 || total != flood+1 || ofFirst != flood/2+1 || len(all) > 1020 {
			t.Errorf("%d lines count %v events, %v of them from the first address, and %d are dropped", len(all), total, ofFirst, dropped)
		}
	})
}

// TestFullDisk checks that a full disk does not block requests, that the failure is logged, and that buffered events are written once there is space
// again.
func TestFullDisk(t *testing.T) {
	full := "/dev/full"
	_, err := os.Stat(full)
	testtier.Needs(t, full, err)
	cfg := settings(t)
	if err := os.MkdirAll(filepath.Dir(cfg.File), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(full, cfg.File); err != nil {
		t.Fatal(err)
	}
	log := new(logBuffer)
	trail := Open(cfg, 7, slog.New(slog.NewTextHandler(log, nil)))
	trail.Record(denied("mallory"))
	await(t, "the write failure", func() bool { return trail.failure.Load() != nil })
	for i := range 5000 {
		trail.Record(denied(fmt.Sprint("mallory", i)))
	}
	if trail.lost.Load() == 0 {
		t.Error("no events were dropped during a flood")
	}
	if err := os.Remove(cfg.File); err != nil {
		t.Fatal(err)
	}
	await(t, "recovery", func() bool { return trail.failure.Load() == nil })
	trail.Close()
	first := lines(t, cfg.File)[0]["actor"].(map[string]any)["user"].(map[string]any)["name"]
	if text := log.String(); first != "mallory" || strings.Count(text, "failed to write audit events") != 1 ||
		!strings.Contains(text, "no space left on device") || !strings.Contains(text, "audit writes have recovered") {
		t.Errorf("first event is from %v; log:\n%s", first, text)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(trail)
	if metrics, err := registry.Gather(); err != nil || len(metrics) != 3 {
		t.Errorf("got metrics %v: %v", metrics, err)
	}
}

// TestTrails checks that the topic receives the same events as the file, even if its write is deferred.
func TestTrails(t *testing.T) {
	cfg, log := settings(t), slog.New(slog.DiscardHandler)
	cfg.Topic = "audit"
	var tries atomic.Int32
	var topic bytes.Buffer
	put := func(lines []byte) (rest []byte, err error) {
		if len(lines) > 0 && tries.Add(1) == 1 {
			return lines, nil
		}
		topic.Write(lines)
		return nil, nil
	}
	all := Trails{Open(cfg, 7, log), nil, OpenTopic(cfg, 7, put, log)}
	if !all.Wants(listener.AuditChanges) || all.Wants(listener.AuditWrites) {
		t.Error("Wants does not match the configuration")
	}
	all.Record(denied("mallory"))
	await(t, "the first attempt", func() bool { return tries.Load() > 0 })
	all.Close()
	if text := topic.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "User:mallory") || len(lines(t, cfg.File)) != 1 {
		t.Errorf("topic contains %q, file contains %v", text, lines(t, cfg.File))
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(all)
	if metrics, err := registry.Gather(); err != nil || len(metrics) != 6 {
		t.Errorf("got metrics %v: %v", metrics, err)
	}
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(soon); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}
