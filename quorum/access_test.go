package quorum

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/quorum/core"
	"kvorum/security"
)

// TestAuthorizerSeesListenerSecurity checks that the authorizer is told whether the listener uses TLS or SASL.
func TestAuthorizerSeesListenerSecurity(t *testing.T) {
	c := &Controller{}
	c.cfg.Core.Endpoints = []image.Endpoint{{Name: "CONTROLLER"}, {Name: "CLOSED", SecurityProtocol: int16(kafka.SSL)}}
	c.cfg.Authorize = func(_ *image.Image, q security.Action) bool { return q.Secured }
	c.state.Store(&core.State{Image: image.Empty()})
	for name, want := range map[string]bool{"CONTROLLER": false, "CLOSED": true} {
		if got := c.allowed(origin{listener: name})(9, 4, kafka.ClusterResource); got != want {
			t.Errorf("listener %s: got Secured = %t", name, got)
		}
	}
}

// TestAuthorizationWaitsForLogReplay checks that, until the controller has replayed its log, super users are authorized and other principals wait
// instead of being denied.
func TestAuthorizationWaitsForLogReplay(t *testing.T) {
	c := &Controller{startupEnd: 5, done: make(chan struct{})}
	c.cfg.Authorize = func(im *image.Image, q security.Action) bool {
		return q.Principal == "User:root" || q.Principal == "User:broker" && im.At().Offset == 4
	}
	changed := make(chan struct{})
	c.stateChanged.Store(&changed)
	at := func(end kafka.Offset) *core.State {
		return &core.State{End: end, Image: image.NewDelta(image.Empty()).Apply(image.Position{Offset: end - 1})}
	}
	c.state.Store(at(3))
	fetch, _ := protocol.Lookup(protocol.Key(kmsg.Fetch))
	send := func(ctx context.Context, name string) errcode.Code {
		err := c.authorize(ctx, origin{principal: protocol.Principal{Type: "User", Name: name}}, fetch)
		if err == nil {
			return errcode.None
		}
		return err.Code
	}
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if root, broker := send(over, "root"), send(over, "broker"); root != errcode.None || broker != errcode.RequestTimedOut {
		t.Errorf("before replay: got %s for the super user and %s for the broker", root, broker)
	}
	waiting := make(chan errcode.Code)
	go func() { waiting <- send(t.Context(), "broker") }()
	c.publish(at(5))
	if got := <-waiting; got != errcode.None {
		t.Errorf("after replay: got %s for the broker, want no error", got)
	}
	if got := send(t.Context(), "mallory"); got != errcode.ClusterAuthorizationFailed {
		t.Errorf("got %s for an unauthorized principal", got)
	}
}

// During log replay, the loop handles requests only between long steps. The controller cannot be active yet, so a request for the active controller
// must fail immediately and let the client try another controller.
func TestNotControllerDuringLogReplay(t *testing.T) {
	c := &Controller{startupEnd: 5} // the loop is not running
	c.state.Store(&core.State{End: 3, Image: image.Empty()})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r := &protocol.Request{Header: protocol.Header{Key: protocol.Key(kmsg.CreateTopics.Int16())}, Body: kmsg.NewPtrCreateTopicsRequest()}
	r.Body.(*kmsg.CreateTopicsRequest).Topics = append(r.Body.(*kmsg.CreateTopicsRequest).Topics, kmsg.NewCreateTopicsRequestTopic())
	if response := c.submit(ctx, origin{}, r, 0); !protocol.HasNotController(response) {
		t.Errorf("got %+v, want NOT_CONTROLLER", response)
	}
}

// TestAuthenticationWaitsForLogReplay checks that AwaitLog waits for the entire log, because a prefix may contain users that are deleted later.
func TestAuthenticationWaitsForLogReplay(t *testing.T) {
	c := &Controller{startupEnd: 5}
	changed := make(chan struct{})
	c.stateChanged.Store(&changed)
	at := func(end kafka.Offset) *core.State {
		return &core.State{End: end, Image: image.NewDelta(image.Empty()).Apply(image.Position{Offset: end - 1})}
	}
	c.state.Store(at(3))
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if c.AwaitLog(over) {
		t.Error("AwaitLog returned true after a partial replay")
	}
	waiting := make(chan bool)
	go func() { waiting <- c.AwaitLog(t.Context()) }()
	c.publish(at(5))
	if !<-waiting {
		t.Error("AwaitLog returned false after a full replay")
	}
}
