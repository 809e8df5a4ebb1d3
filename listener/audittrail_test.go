package listener

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// trail is an AuditTrail that stores events in memory.
type trail struct {
	mu     sync.Mutex
	events []AuditEvent
	wants  []AuditKind
}

func (t *trail) Wants(kind AuditKind) bool {
	for _, k := range t.wants {
		if k == kind {
			return true
		}
	}
	return false
}

func (t *trail) Record(e AuditEvent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.events = append(t.events, e)
}

// next waits for the next event and returns it.
func (t *trail) next(tb testing.TB) AuditEvent {
	tb.Helper()
	for deadline := time.Now().Add(soon); ; time.Sleep(time.Millisecond) {
		t.mu.Lock()
		if len(t.events) > 0 {
			e := t.events[0]
			t.events = t.events[1:]
			t.mu.Unlock()
			return e
		}
		t.mu.Unlock()
		if time.Now().After(deadline) {
			tb.Fatal("timed out waiting for an audit event")
		}
	}
}

// text formats the fields of an event that the tests compare.
func (e *AuditEvent) text() string {
	return strings.Join([]string{e.Outcome, e.Operation, e.Principal.String(), e.Resources.String(), e.Detail}, " ")
}

// TestTrailNamesResources checks that an event names the topics that were produced to or fetched from, with topic IDs resolved to names. If part of a
// request is denied, the event names only the denied resources.
func TestTrailNamesResources(t *testing.T) {
	orders, secret := kafka.UUID{15: 1}, kafka.UUID{15: 2}
	names := func(id kafka.UUID) string { return map[kafka.UUID]string{orders: "orders", secret: "secret"}[id] }
	denied, group := int16(errcode.TopicAuthorizationFailed), int16(errcode.GroupAuthorizationFailed)
	consumer := kmsg.NewPtrFetchRequest()
	for _, c := range []struct {
		name  string
		wants []AuditKind
		req   kmsg.Request
		resp  kmsg.Response
		want  string // empty if no event is expected
	}{
		{"a write without a response", []AuditKind{AuditWrites}, &kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{{TopicID: orders}, {Topic: "b"}}}, nil,
			"ok Produce User:alice topic:orders,topic:b "},
		{"a write that the trail does not record", nil, &kmsg.ProduceRequest{}, &kmsg.ProduceResponse{}, ""},
		{"a read", []AuditKind{AuditReads}, consumer, &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{TopicID: orders,
			Partitions: make([]kmsg.FetchResponseTopicPartition, 2)}}}, "ok Fetch User:alice topic:orders "},
		{"a replica fetch", []AuditKind{AuditReads}, &kmsg.FetchRequest{ReplicaID: 1}, &kmsg.FetchResponse{}, ""},
		{"a partly denied read", nil, consumer, &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{
			{TopicID: orders, Partitions: make([]kmsg.FetchResponseTopicPartition, 2)},
			{TopicID: secret, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: denied}, {ErrorCode: denied}}},
		}}, "denied Fetch User:alice topic:secret TOPIC_AUTHORIZATION_FAILED"},
		{"a group", nil, &kmsg.HeartbeatRequest{Group: "readers"}, &kmsg.HeartbeatResponse{ErrorCode: group},
			"denied Heartbeat User:alice group:readers GROUP_AUTHORIZATION_FAILED"},
		{"configs", nil, &kmsg.DescribeConfigsRequest{}, &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "a", ErrorCode: denied}, {ResourceName: "b"}}},
			"denied DescribeConfigs User:alice TOPIC:a TOPIC_AUTHORIZATION_FAILED"},
		{"a change", []AuditKind{AuditChanges}, &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}, &kmsg.DeleteGroupsResponse{},
			"ok DeleteGroups User:alice group:g "},
		{"a change that the trail does not record", nil, &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}, &kmsg.DeleteGroupsResponse{}, ""},
	} {
		to := &trail{wants: c.wants}
		a := NewAudit(slog.New(slog.DiscardHandler), true).WithTrail(to, names)
		a.Record(Requester{Principal: protocol.Principal{Type: "User", Name: "alice"}},
			&protocol.Request{Header: protocol.Header{Key: protocol.Key(c.req.Key())}, Body: c.req}, c.resp)
		got := ""
		if len(to.events) == 1 {
			got = to.events[0].text()
		}
		if got != c.want || len(to.events) > 1 {
			t.Errorf("%s: got %q in %d events, want %q", c.name, got, len(to.events), c.want)
		}
	}
}

// claimed is an authentication error that carries a user name.
type claimed struct{ error }

func (claimed) Claimed() string { return "mallory" }

// TestTrailRecordsAuthentication checks that failed authentications are always recorded, successful ones only if the trail wants them, and anonymous
// clients never.
func TestTrailRecordsAuthentication(t *testing.T) {
	to := &trail{wants: []AuditKind{AuditLogins}}
	audit := func(c *Config) { c.Audit = NewAudit(slog.New(slog.DiscardHandler), false).WithTrail(to, nil) }
	users := start(t, func(c *Config) { audit(c); c.Authenticate = func() Authenticator { return new(password) } }, bindEcho)
	certified, authority := startTLS(t, audit, bindEcho)
	says := kmsg.NewPtrSASLAuthenticateRequest()
	says.Version, says.SASLAuthBytes = 2, []byte("wrong")
	for _, c := range []struct {
		name string
		does func()
		want string
	}{
		{"correct password", func() { dial(t, users).tryAuthenticate() }, "ok PLAIN User:alice  "},
		{"wrong password", func() { dial(t, users).send(says) }, "failed  :  wrong password"},
		{"none", func() { dial(t, users).send(heartbeat(1)) },
			"failed  :  the client sent BrokerHeartbeat without authenticating, but this listener requires SASL (security.protocol=SASL_PLAINTEXT)"},
		{"a certificate", func() { dialTLS(t, certified, authority, "orders").served(soon) }, "ok TLS User:orders  "},
		{"a certificate without a mapping rule", func() {
			c := dialTLS(t, certified, authority, "nobody")
			_, _ = c.Write(protocol.AppendRequest(nil, 1, nil, heartbeat(1))) // may fail, because the server closes the connection
		}, "failed TLS :  no rule for nobody"},
		{"no certificate, and then one", func() {
			dialTLS(t, certified, authority).served(soon)
			dialTLS(t, certified, authority, "orders").served(soon)
		}, "ok TLS User:orders  "},
	} {
		c.does()
		if e := to.next(t); e.text() != c.want || e.Kind != AuditLogins || !e.Client.IsLoopback() {
			t.Errorf("%s: got %q from %v, want %q", c.name, e.text(), e.Client, c.want)
		}
	}
	c := &conn{l: users}
	users.cfg.Audit.authFailed(c, AuthFailed, claimed{errors.New("wrong password")})
	if e := to.next(t); e.text() != "failed  User:mallory  wrong password" {
		t.Errorf("failure with a claimed user name: got %q", e.text())
	}
}

// TestDenialWithoutResponseIsAudited checks that an unauthorized Produce with acks=0 closes the connection and is recorded like any other denial.
func TestDenialWithoutResponseIsAudited(t *testing.T) {
	to := new(trail)
	l := start(t, func(c *Config) {
		onBroker(func(h *protocol.Handlers[Handler]) {
			h.Bind(protocol.KeyProduce, func(context.Context, *Request) (Response, error) {
				return Response{}, errcode.TopicAuthorizationFailed.Err()
			})
		})(c)
		c.Audit = NewAudit(slog.New(slog.DiscardHandler), true).WithTrail(to, nil)
	}, nil)
	c := dial(t, l)
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Topics = 9, []kmsg.ProduceRequestTopic{{Topic: "secret"}}
	c.send(req)
	c.ended()
	if e := to.next(t); e.text() != "denied Produce User:ANONYMOUS topic:secret TOPIC_AUTHORIZATION_FAILED" {
		t.Errorf("%q", e.text())
	}
}

// The connection can end in several ways once the client has the response.
func TestFailedAuthenticationIsRecordedOnceIfTheClientLeavesImmediately(t *testing.T) {
	const attempts = 200
	to := new(countingTrail)
	var closed sync.WaitGroup
	closed.Add(attempts)
	l := start(t, func(c *Config) {
		c.Audit = NewAudit(slog.New(slog.DiscardHandler), false).WithTrail(to, nil)
		c.Authenticate = func() Authenticator { return ackRequiredAuth{} }
		c.Events.Closed = func(Peer, Reason) { closed.Done() }
	}, nil)
	for i := range int64(attempts) {
		c := dial(t, l)
		if c.saslAuthenticate("", errcode.None); to.recorded.Load() <= i {
			t.Fatalf("attempt %d has its response before its event", i)
		}
		c.Close()
	}
	if closed.Wait(); to.recorded.Load() != attempts {
		t.Errorf("got %d events for %d attempts", to.recorded.Load(), attempts)
	}
}

type countingTrail struct {
	trail
	recorded atomic.Int64
}

func (c *countingTrail) Record(AuditEvent) { c.recorded.Add(1) }
