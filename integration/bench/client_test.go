//go:build processes

package bench

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/broker"
)

// client sends requests to the active controller, which it finds by trying each address. An election, which can happen on a busy machine, delays a
// request but does not fail the benchmark.
type client struct {
	addresses []string
	at        int
	conn      *broker.Conn
}

// do retries a request until the active controller responds.
func (c *client) do(ctx context.Context, request func(*broker.Conn) error) error {
	var err error
	for started := time.Now(); time.Since(started) < time.Minute; {
		if c.conn == nil {
			c.conn, err = broker.Dial(ctx, c.addresses[c.at], "bench")
		}
		if err == nil {
			if err = request(c.conn); !shouldTryNext(err) {
				return err
			}
		}
		c.close()
		c.at, err = (c.at+1)%len(c.addresses), nil
		time.Sleep(time.Millisecond)
	}
	return fmt.Errorf("timed out waiting for an active controller: %w", err)
}

// shouldTryNext reports whether err is a connection error or comes from a controller that is not active.
func shouldTryNext(err error) bool {
	var known *kerr.Error
	if err == nil {
		return false
	}
	return !errors.As(err, &known) || errors.Is(err, kerr.NotController) || errors.Is(err, kerr.NotLeaderForPartition)
}

func (c *client) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// quorum returns the state of the metadata log as reported by the active controller.
func (c *client) quorum(t *testing.T) (p kmsg.DescribeQuorumResponseTopicPartition) {
	t.Helper()
	err := c.do(t.Context(), func(conn *broker.Conn) (err error) {
		p, err = describeQuorum(conn)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return p
}
