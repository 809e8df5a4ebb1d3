package zkbroker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/backoff"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/migration/zkbroker/control"
	"kvorum/protocol/errcode"
	"kvorum/security/link"
)

// retryBackoff delays the next attempt after a failure. A request usually fails because the broker is restarting, which takes seconds, or is about to
// be fenced.
var retryBackoff = backoff.Schedule{Initial: 50 * time.Millisecond, Max: time.Second}

const (
	// handoverPause is the time that a broker gets to finish its last request to the deposed controller. No response reveals when it has done so. The
	// controller rejects the request without any I/O, but a broker on a saturated machine needs 400 ms to reconnect and get that response.
	handoverPause = time.Second
	// maxResponse limits the size of one response. The response to a LeaderAndIsr request for 100,000 partitions is 1 MB.
	maxResponse = 64 << 20
	// maxLogged limits the number of rejected partitions that are logged per response.
	maxLogged = 10
)

// brokerLink sends metadata to one registration of one broker. Its goroutine owns all fields except status.
type brokerLink struct {
	sender *Sender
	broker *image.Broker
	images mailbox
	cancel context.CancelFunc
	done   chan struct{}

	conn  *link.Conn   // nil if not connected
	acked *image.Image // last image that the broker acknowledged, or nil
	// inherited is true while the broker may be sending requests to the controller in ZooKeeper mode.
	inherited bool

	mu     sync.Mutex
	status Status
}

// run sends metadata to the broker until ctx is done or a newer controller is detected.
func (t *brokerLink) run(ctx context.Context) {
	defer close(t.done)
	defer t.disconnect()
	for {
		select {
		case <-t.images.wake:
		case <-ctx.Done():
			return
		}
		if !t.catchUp(ctx) {
			return
		}
	}
}

// catchUp retries until the broker has the latest image, and returns false if the link must stop. Each attempt rebuilds the requests from the last
// acknowledged image and the latest image. The requests carry state rather than deltas, so a broker can safely receive one twice.
func (t *brokerLink) catchUp(ctx context.Context) bool {
	for attempt := 1; ; attempt++ {
		im := t.images.take()
		err := t.sendImage(ctx, im)
		if ctx.Err() != nil {
			return false
		}
		t.updateStatus(func(s *Status) { s.Err = err })
		if err == nil {
			return true
		}
		t.disconnect()
		t.log().Warn("failed to send metadata to a broker in ZooKeeper mode", "offset", im.At().Offset, "error", err)
		if errors.Is(err, ErrDeposed) {
			t.sender.deposed(err)
			<-ctx.Done() // keeps the status available
			return false
		}
		if !clock.Sleep(ctx, retryBackoff.Jittered(attempt, rand.Float64())) {
			return false
		}
	}
}

// sendImage sends the requests that bring the broker up to date with im.
func (t *brokerLink) sendImage(ctx context.Context, im *image.Image) error {
	var requests []kmsg.Request
	switch header := t.sender.config.Header; {
	case t.inherited:
		detach, attach := control.Handover(header, im, t.broker)
		if err := t.sendAll(ctx, im, detach); err != nil {
			return err
		}
		if !clock.Sleep(ctx, handoverPause) {
			return ctx.Err()
		}
		// A retry must not detach the broker from this controller, because that would replace its network client again.
		t.inherited, requests = false, attach
	case t.acked == nil:
		requests = control.Full(header, im, t.broker)
	default:
		requests = control.Changed(header, image.Diff(t.acked, im), t.broker)
	}
	if err := t.sendAll(ctx, im, requests...); err != nil {
		return err
	}
	t.acked = im
	t.updateStatus(func(s *Status) { s.AckedOffset = im.At().Offset })
	return nil
}

// sendAll sends requests in order, and stops at the first error.
func (t *brokerLink) sendAll(ctx context.Context, im *image.Image, requests ...kmsg.Request) error {
	for _, r := range requests {
		if err := t.send(ctx, im, r); err != nil {
			return fmt.Errorf("send broker %d the metadata up to offset %d: %w", t.broker.ID, im.At().Offset, err)
		}
	}
	return nil
}

// send sends one request and checks the response.
func (t *brokerLink) send(ctx context.Context, im *image.Image, r kmsg.Request) error {
	config := &t.sender.config
	ctx, cancel := clock.WithIdleTimeout(ctx, config.Timeout)
	defer cancel()
	if t.conn == nil {
		at, ok := im.Broker(t.broker.ID).Endpoint(config.Listener)
		if !ok {
			return fmt.Errorf("the broker has no listener %s (the controller's inter.broker.listener.name)", config.Listener)
		}
		t.updateStatus(func(s *Status) { s.Address = at.String() })
		conn, err := link.Open(ctx, at, config.link())
		if err != nil {
			return err
		}
		t.conn = conn
	}
	response, err := t.conn.Do(ctx, r)
	if err != nil {
		return err
	}
	rejected, err := t.checkResponse(r, response)
	t.updateStatus(func(s *Status) { s.Requests++; s.Refused += int64(rejected) })
	return err
}

// checkResponse returns the number of partitions that the broker rejected, and the top-level error. As in Apache Kafka, a rejected partition is not
// sent again. The broker either has newer state or has a disk failure, which it reports separately.
func (t *brokerLink) checkResponse(r kmsg.Request, response kmsg.Response) (rejected int, err error) {
	var code int16
	refuse := func(topic string, id int32, code int16) {
		if code == 0 {
			return
		}
		if rejected++; rejected <= maxLogged {
			t.log().Warn("broker in ZooKeeper mode rejected a partition",
				"request", kmsg.NameForKey(r.Key()), "topic", topic, "partition", id, "error", errcode.Code(code).Err())
		}
	}
	switch a := response.(type) {
	case *kmsg.UpdateMetadataResponse:
		code = a.ErrorCode
	case *kmsg.StopReplicaResponse:
		code = a.ErrorCode
		for _, p := range a.Partitions {
			refuse(p.Topic, p.Partition, p.ErrorCode)
		}
	case *kmsg.LeaderAndISRResponse:
		code = a.ErrorCode
		for _, t := range a.Topics {
			for _, p := range t.Partitions {
				refuse(kafka.UUID(t.TopicID).String(), p.Partition, p.ErrorCode)
			}
		}
	}
	switch errcode.Code(code) {
	case errcode.None:
		return rejected, nil
	case errcode.StaleControllerEpoch:
		return rejected, fmt.Errorf("%s: %w: %w", kmsg.NameForKey(r.Key()), ErrDeposed, errcode.Code(code).Err())
	}
	return rejected, fmt.Errorf("%s: %w", kmsg.NameForKey(r.Key()), errcode.Code(code).Err())
}

func (t *brokerLink) disconnect() {
	if t.conn != nil {
		t.conn.Close()
		t.conn = nil
	}
}

func (t *brokerLink) log() *slog.Logger { return t.sender.config.Log.With("broker", t.broker.ID) }

func (t *brokerLink) updateStatus(change func(*Status)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.status)
}

func (t *brokerLink) report() Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.status
}
