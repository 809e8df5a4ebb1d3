package listener

import (
	"context"
	"testing"

	"kvorum/protocol"
)

// A parked replica fetch must not delay the shutdown of its leader.
func TestCloseInterruptsAWaitingRequest(t *testing.T) {
	waiting := make(chan struct{})
	l := start(t, nil, func(h *protocol.Handlers[Handler]) {
		h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
			interrupted := r.Interrupted()
			close(waiting)
			select {
			case <-interrupted:
				return echo(ctx, r)
			case <-ctx.Done():
				return Response{}, ctx.Err()
			}
		})
	})
	c := dial(t, l)
	c.send(heartbeat(4))
	<-waiting
	closed := make(chan error, 1)
	go func() { closed <- l.Close(t.Context()) }()
	c.receive(newHeartbeatResponse())
	c.ended()
	if err := <-closed; err != nil {
		t.Error(err)
	}
}
