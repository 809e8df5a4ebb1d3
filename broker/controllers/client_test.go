package controllers

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/security/link"
)

// fixedFinder always reports the same leader and ignores Stale, like controllers that have lost their majority.
type fixedFinder struct{ leader Leader }

func (s fixedFinder) Leader(context.Context) (Leader, error) { return s.leader, nil }
func (s fixedFinder) Stale(Leader)                           {}

// TestClientGivesUp checks that, if no controller has responded for a long time, a request to an unreachable leader fails before its own deadline.
func TestClientGivesUp(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	other, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	// No process listens on the local port of a connection, and none can while the connection is open.
	at := kafka.Endpoint{Host: "127.0.0.1", Port: uint16(other.LocalAddr().(*net.TCPAddr).Port)}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	options := link.Options{Dial: link.Plaintext, ClientID: "7", Peer: "controller"}
	c := NewForwarding(fixedFinder{Leader{ID: 1, Epoch: 1, Address: at}}, options, time.Second, func() time.Duration { return 42 * time.Second }, nil)
	defer c.Close()
	_, err = c.Do(ctx, kmsg.NewPtrListPartitionReassignmentsRequest())
	var none *noController
	if !errors.As(err, &none) || ctx.Err() != nil {
		t.Fatalf("%v, %v", err, ctx.Err())
	}
	if want := "no controller is active: broker 7 has not received a response from a controller for 42s"; none.Error() != want {
		t.Errorf("got error %q, want %q", none, want)
	}
}
