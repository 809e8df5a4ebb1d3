package listener

import (
	"bytes"
	"context"
	"log/slog"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/loglimit"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// audited creates an Audit for a node with or without an authorizer. It returns the log output and a function that audits a request from alice.
func audited(denials bool) (*bytes.Buffer, func(kmsg.Request, kmsg.Response)) {
	var out bytes.Buffer
	a := NewAudit(loglimit.New(slog.New(slog.NewTextHandler(&out, nil))), denials)
	who := Requester{Principal: protocol.Principal{Type: "User", Name: "alice"}, Client: netip.MustParseAddr("10.1.2.3"), Listener: "PLAINTEXT"}
	id := "cli"
	return &out, func(req kmsg.Request, resp kmsg.Response) {
		a.Record(who, &protocol.Request{Header: protocol.Header{Key: protocol.Key(req.Key()), ClientID: &id}, Body: req}, resp)
	}
}

func deleted(codes ...errcode.Code) *kmsg.DeleteTopicsResponse {
	resp := kmsg.NewPtrDeleteTopicsResponse()
	for _, c := range codes {
		resp.Topics = append(resp.Topics, kmsg.DeleteTopicsResponseTopic{ErrorCode: int16(c)})
	}
	return resp
}

// TestAudit checks that a change logs one line with its outcome, and that a read is logged only if it is denied on a node that audits denials.
func TestAudit(t *testing.T) {
	topic := func(name string) *kmsg.DeleteTopicsRequest {
		return &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &name}, {TopicID: [16]byte{15: 1}}}}
	}
	secret := &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{Name: "bob", Mechanism: 2,
		Salt: []byte("hidden"), SaltedPassword: []byte("hidden")}}}
	token := &kmsg.ExpireDelegationTokenRequest{HMAC: []byte("hidden")}
	denied := &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{{ErrorCode: int16(errcode.TopicAuthorizationFailed)}}}
	for _, c := range []struct {
		name    string
		denials bool
		req     kmsg.Request
		resp    kmsg.Response
		want    string // empty if no line is expected
	}{
		{"a change", false, topic("orders"), deleted(errcode.None, errcode.None),
			`msg=audit outcome=ok api=DeleteTopics principal=User:alice client=10.1.2.3 client_id=cli ` +
				`listener=PLAINTEXT forwarded=false resources=topic:orders,topic:AAAAAAAAAAAAAAAAAAAAAQ` + "\n"},
		{"a partly failed change", false, topic("orders"), deleted(errcode.UnknownTopicOrPartition, errcode.None, errcode.UnknownTopicOrPartition,
			errcode.RequestTimedOut), "outcome=failed api=DeleteTopics"},
		{"error codes of a partly failed change", false, topic("orders"), deleted(errcode.UnknownTopicOrPartition, errcode.None, errcode.UnknownTopicOrPartition,
			errcode.RequestTimedOut), "errors=UNKNOWN_TOPIC_OR_PARTITION,REQUEST_TIMED_OUT\n"},
		{"a denied change", false, topic("orders"), deleted(errcode.TopicAuthorizationFailed, errcode.None), "outcome=denied api=DeleteTopics"},
		{"not the active controller", true, topic("orders"), deleted(errcode.NotController), ""},
		{"no response", true, topic("orders"), nil, ""},
		{"a dry run", true, &kmsg.CreateTopicsRequest{ValidateOnly: true}, kmsg.NewPtrCreateTopicsResponse(), ""},
		{"a dry run that fails", true, &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true},
			&kmsg.IncrementalAlterConfigsResponse{Resources: []kmsg.IncrementalAlterConfigsResponseResource{{ErrorCode: int16(errcode.InvalidConfig)}}}, ""},
		{"a denied dry run", true, &kmsg.CreatePartitionsRequest{ValidateOnly: true},
			&kmsg.CreatePartitionsResponse{Topics: []kmsg.CreatePartitionsResponseTopic{{ErrorCode: int16(errcode.TopicAuthorizationFailed)}}},
			"outcome=denied api=CreatePartitions"},
		{"credentials", false, secret, &kmsg.AlterUserSCRAMCredentialsResponse{}, `resources="user:bob (SET SCRAM-SHA-512)"`},
		{"a token", false, token, &kmsg.ExpireDelegationTokenResponse{}, `resources=""`},
		{"a read", true, &kmsg.MetadataRequest{}, &kmsg.MetadataResponse{}, ""},
		{"a denied read", true, &kmsg.MetadataRequest{}, denied, "outcome=denied api=Metadata"},
		{"a denied read without an authorizer", false, &kmsg.MetadataRequest{}, denied, ""},
	} {
		out, answered := audited(c.denials)
		answered(c.req, c.resp)
		if got := out.String(); !strings.Contains(got, c.want) || (c.want == "") != (got == "") || strings.Contains(got, "hidden") {
			t.Errorf("%s: got %q, want it to contain %q", c.name, got, c.want)
		}
	}
	var none *Audit
	none.Record(Requester{}, nil, nil)
}

// TestAuditIsBounded checks that lines stay short for any request, that denials are rate limited, and that no change is dropped.
func TestAuditIsBounded(t *testing.T) {
	out, answered := audited(true)
	req, resp := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewPtrCreateTopicsResponse()
	for i := range 5000 {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{Topic: strings.Repeat("\x00", 30_000-i)})
		resp.Topics = append(resp.Topics, kmsg.CreateTopicsResponseTopic{ErrorCode: int16(70 + i%30)})
	}
	answered(req, resp)
	if text := out.String(); strings.Count(text, "\n") != maxRejectedNames/namesPerEvent || !strings.Contains(text, " and 4900 more") {
		t.Errorf("got %d lines for a rejected request, want 100 names and a count of the others", strings.Count(text, "\n"))
	}
	for line := range strings.Lines(out.String()) {
		if len(line) > 24<<10 || strings.Count(line, ",") > namesPerEvent+maxAuditErrors {
			t.Errorf("unexpected line of %d bytes: %.300s", len(line), line)
		}
	}
	out.Reset()
	for range 1000 {
		answered(&kmsg.DeleteGroupsRequest{Groups: []string{"g"}},
			&kmsg.DeleteGroupsResponse{Groups: []kmsg.DeleteGroupsResponseGroup{{ErrorCode: int16(errcode.GroupAuthorizationFailed)}}})
	}
	if n := strings.Count(out.String(), "\n"); n == 0 || n > 2*loglimit.Burst {
		t.Errorf("got %d lines for 1000 denials, want a few", n)
	}
	out.Reset()
	for range 1000 {
		answered(&kmsg.DeleteGroupsRequest{Groups: []string{"g"}}, &kmsg.DeleteGroupsResponse{Groups: make([]kmsg.DeleteGroupsResponseGroup, 1)})
	}
	if n := strings.Count(out.String(), "\n"); n != 1000 {
		t.Errorf("got %d lines for 1000 changes, want 1000", n)
	}
}

// TestDryRunsChangeNothing checks that a dry run is recognized for every audited request that supports one.
func TestDryRunsChangeNothing(t *testing.T) {
	found := 0
	for key := range int16(kmsg.MaxKey + 1) {
		req := kmsg.RequestForKey(key)
		if req == nil {
			continue
		}
		if api, ok := protocol.Lookup(protocol.Key(key)); !ok || api.Audit != protocol.AuditChange {
			continue
		}
		for _, field := range reflect.VisibleFields(reflect.TypeOf(req).Elem()) {
			name := strings.ToLower(field.Name)
			if !strings.Contains(name, "valid") && !strings.Contains(name, "dry") {
				continue
			}
			found++
			reflect.ValueOf(req).Elem().FieldByIndex(field.Index).SetBool(true)
			if !isDryRun(req) {
				t.Errorf("%T.%s requests a dry run but is audited as a change", req, field.Name)
			}
		}
	}
	if found < 5 {
		t.Errorf("found %d requests that support a dry run, want at least 5", found)
	}
}

// TestAuditedOnce checks that a change audited by the active controller is not logged again, and that a change handled locally is logged.
func TestAuditedOnce(t *testing.T) {
	var out bytes.Buffer // written before Served is called
	served := make(chan Served, 2)
	l := start(t, func(cfg *Config) {
		cfg.Audit = NewAudit(slog.New(slog.NewTextHandler(&out, nil)), false)
		cfg.Events.Served = func(s Served) { served <- s }
	}, func(h *protocol.Handlers[Handler]) {
		h.Bind(64, func(_ context.Context, r *Request) (Response, error) {
			if r.Body.(*kmsg.UnregisterBrokerRequest).BrokerID == 1 {
				r.AuditedByController()
			}
			return Reply(r.Body.ResponseKind()), nil
		})
	})
	c := dial(t, l)
	for id := range int32(2) {
		c.send(&kmsg.UnregisterBrokerRequest{BrokerID: id})
		c.receive(kmsg.NewPtrUnregisterBrokerResponse())
		<-served
	}
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "resources=broker:0") {
		t.Errorf("want exactly one line, for the request handled locally; got:\n%s", got)
	}
}
