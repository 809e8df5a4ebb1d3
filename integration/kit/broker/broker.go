// Package broker simulates a broker for controller benchmarks. Like an Apache Kafka broker, it registers, sends heartbeats and fetches the metadata
// log over real connections. It does not serve clients or store records, so that a benchmark on two cores measures the controllers.
package broker

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

const (
	// heartbeatInterval is Kafka's broker.heartbeat.interval.ms. Until it is unfenced, a broker uses catchUpInterval instead.
	heartbeatInterval = 2 * time.Second
	catchUpInterval   = 50 * time.Millisecond
	// retryBackoff is Kafka's controller.quorum.retry.backoff.ms.
	retryBackoff = 20 * time.Millisecond
	// A kvorum broker doubles retryBackoff up to kvorumMaxBackoff, and waits longer for a controller that is slow.
	kvorumMaxBackoff, kvorumCallTimeout = 250 * time.Millisecond, 9 * time.Second
	// callTimeout is Kafka's controller.quorum.request.timeout.ms.
	callTimeout = 2 * time.Second
	// fetchWait is how long a Fetch waits for records (KafkaRaftClient.MAX_FETCH_WAIT_MS).
	fetchWait = 500 * time.Millisecond
)

// Config identifies a broker and its controllers.
type Config struct {
	ID        int32
	ClusterID string
	// Controllers holds the controller addresses in ID order, starting at ID 1.
	Controllers []string
	// Address is the address that the broker registers. Nothing listens on it unless Kvorum is set.
	Address string
	Rack    string // may be empty
	// Kvorum simulates a kvorum broker, which reports its applied offset in each fetch, responds to liveness checks, backs off exponentially, and
	// sends heartbeats only to the controller that serves its fetches.
	Kvorum bool
	// From is where the broker starts to fetch, as if it had the earlier records on disk.
	From Position
}

// Position is the next offset to fetch, with the epoch of the record before it.
type Position struct {
	Offset int64
	Epoch  int32
}

// Broker is a running simulated broker. Create it with Start and stop it with Close.
type Broker struct {
	cfg         Config
	incarnation kafka.UUID
	directory   kafka.UUID
	offset      atomic.Int64 // next offset to fetch
	active      atomic.Int32 // index of the controller that served the latest fetch, or -1
	skipping    atomic.Bool
	resume      chan Position // capacity 1
	unfenced    chan struct{}
	wasFenced   atomic.Bool
	stop        context.CancelFunc
	wait        sync.WaitGroup

	mu  sync.Mutex
	err error // latest error returned by a controller; connection errors are not recorded
}

// Start starts a broker. Use Unfenced to wait until it is ready.
func Start(ctx context.Context, cfg Config) (*Broker, error) {
	b := &Broker{cfg: cfg, resume: make(chan Position, 1), unfenced: make(chan struct{})}
	b.offset.Store(cfg.From.Offset)
	b.active.Store(-1)
	for _, id := range []*kafka.UUID{&b.incarnation, &b.directory} {
		var err error
		if *id, err = kafka.RandomUUID(rand.Reader); err != nil {
			return nil, err
		}
	}
	ctx, b.stop = context.WithCancel(ctx)
	if cfg.Kvorum {
		l, err := net.Listen("tcp", cfg.Address)
		if err != nil {
			b.stop()
			return nil, err
		}
		b.wait.Go(func() { respondToChecks(ctx, l) })
	}
	b.wait.Go(func() { b.follow(ctx) })
	b.wait.Go(func() { b.heartbeatLoop(ctx) })
	return b, nil
}

// respondToChecks closes every connection, which shows that the process is running, until ctx is done.
func respondToChecks(ctx context.Context, l net.Listener) {
	context.AfterFunc(ctx, func() { l.Close() })
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		conn.Close()
	}
}

// Offset returns the next offset to fetch.
func (b *Broker) Offset() int64 { return b.offset.Load() }

// WasFenced reports whether a heartbeat has shown that the broker was fenced again after it had been unfenced.
func (b *Broker) WasFenced() bool { return b.wasFenced.Load() }

// SkipRecords stops the fetches until ResumeAt is called. The heartbeats continue, and find a new active controller on their own.
func (b *Broker) SkipRecords() { b.skipping.Store(true) }

// ResumeAt continues the fetches at a later position. It must follow SkipRecords.
func (b *Broker) ResumeAt(p Position) { b.resume <- p }

// Unfenced returns a channel that is closed when a controller unfences the broker.
func (b *Broker) Unfenced() <-chan struct{} { return b.unfenced }

// Err returns the latest error response from a controller, so that a benchmark can explain a timeout.
func (b *Broker) Err() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}

// Close stops the broker without a controlled shutdown and waits for its goroutines.
func (b *Broker) Close() {
	b.stop()
	b.wait.Wait()
}

// recordError stores the error code of a controller's response for Err.
func (b *Broker) recordError(what string, code int16) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = fmt.Errorf("broker %d: %s: error %d", b.cfg.ID, what, code)
}

// link is a connection to the controller that is believed to be active.
type link struct {
	b    *Broker
	at   int // index into Config.Controllers
	conn *Conn
	// backoff is the previous delay. It is 0 after a success.
	backoff time.Duration
}

// call sends a request to the controller, connecting first if necessary, and reports whether it received a response. After an error, it backs off and
// switches to the next controller.
func (l *link) call(ctx context.Context, req kmsg.Request, resp kmsg.Response) bool {
	if l.conn == nil {
		var err error
		if l.conn, err = Dial(ctx, l.b.cfg.Controllers[l.at], "bench-broker"); err != nil {
			l.conn = nil
			l.next(ctx)
			return false
		}
	}
	// Closing the broker interrupts a pending Call.
	conn := l.conn
	stop := context.AfterFunc(ctx, conn.Close)
	timeout := callTimeout
	if l.b.cfg.Kvorum {
		timeout = kvorumCallTimeout
	}
	err := conn.Call(req, resp, timeout)
	stop()
	if err != nil {
		l.next(ctx)
	}
	return err == nil
}

func (l *link) next(ctx context.Context) {
	l.switchTo((l.at + 1) % len(l.b.cfg.Controllers))
	if l.backoff = min(max(2*l.backoff, retryBackoff), kvorumMaxBackoff); !l.b.cfg.Kvorum {
		l.backoff = retryBackoff
	}
	pause(ctx, l.backoff)
}

// followFetches switches to the controller that serves the broker's fetches. It returns false if there is none, or if the broker has not fetched its own
// registration yet.
func (l *link) followFetches(epoch int64) bool {
	at := int(l.b.active.Load())
	if at >= 0 && at != l.at {
		l.switchTo(at)
	}
	return at >= 0 && l.b.Offset() > epoch
}

// switchTo switches to another controller without a backoff.
func (l *link) switchTo(at int) {
	l.close()
	l.at = at
}

func (l *link) close() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// heartbeatLoop registers the broker and then sends heartbeats.
func (b *Broker) heartbeatLoop(ctx context.Context) {
	l := &link{b: b}
	defer l.close()
	epoch, unfenced := int64(-1), false
	for ctx.Err() == nil {
		if b.cfg.Kvorum && !b.skipping.Load() && !l.followFetches(epoch) {
			pause(ctx, catchUpInterval)
			continue
		}
		if epoch < 0 {
			epoch = b.register(ctx, l)
			continue
		}
		req, resp := kmsg.NewPtrBrokerHeartbeatRequest(), kmsg.NewPtrBrokerHeartbeatResponse()
		req.Version, req.BrokerID, req.BrokerEpoch = 1, b.cfg.ID, epoch
		req.CurrentMetadataOffset = b.offset.Load() - 1
		switch {
		case !l.call(ctx, req, resp):
			continue
		case resp.ErrorCode != 0:
			b.recordError("heartbeat", resp.ErrorCode)
			l.next(ctx)
			continue
		case !resp.IsFenced && !unfenced:
			unfenced = true
			close(b.unfenced)
		case resp.IsFenced && unfenced:
			b.wasFenced.Store(true)
		}
		if l.backoff = 0; unfenced {
			pause(ctx, heartbeatInterval)
		} else {
			pause(ctx, catchUpInterval)
		}
	}
}

// features lists the features of the latest brokers, with maximum versions high enough for future releases.
var features = []struct {
	name     string
	min, max int16
}{
	{"metadata.version", 7, 100}, {"kraft.version", 0, 10}, {"group.version", 0, 10}, {"transaction.version", 0, 10},
	{"eligible.leader.replicas.version", 0, 10}, {"share.version", 0, 10}, {"streams.version", 0, 10},
}

// register returns the broker epoch, or -1 if registration failed.
func (b *Broker) register(ctx context.Context, l *link) int64 {
	req, resp := kmsg.NewPtrBrokerRegistrationRequest(), kmsg.NewPtrBrokerRegistrationResponse()
	req.Version, req.BrokerID, req.ClusterID, req.IncarnationID = 4, b.cfg.ID, b.cfg.ClusterID, b.incarnation
	req.LogDirs, req.PreviousBrokerEpoch = [][16]byte{b.directory}, -1
	host, port, _ := net.SplitHostPort(b.cfg.Address)
	number, _ := strconv.ParseUint(port, 10, 16)
	listener := kmsg.NewBrokerRegistrationRequestListener()
	listener.Name, listener.Host, listener.Port = "PLAINTEXT", host, uint16(number)
	req.Listeners = append(req.Listeners, listener)
	for _, f := range features {
		feature := kmsg.NewBrokerRegistrationRequestFeature()
		feature.Name, feature.MinSupportedVersion, feature.MaxSupportedVersion = f.name, f.min, f.max
		req.Features = append(req.Features, feature)
	}
	if b.cfg.Kvorum {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: image.FeatureFastFailover, MaxSupportedVersion: 1})
	}
	if b.cfg.Rack != "" {
		req.Rack = &b.cfg.Rack
	}
	if !l.call(ctx, req, resp) {
		return -1
	}
	if resp.ErrorCode != 0 {
		b.recordError("registration", resp.ErrorCode)
		l.next(ctx)
		return -1
	}
	return resp.BrokerEpoch
}
