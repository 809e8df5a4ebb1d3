package zkbroker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/migration/zkbroker/control"
	"kvorum/security/link"
)

// DefaultTimeout is the default timeout for one request to a broker (controller.socket.timeout.ms).
const DefaultTimeout = 30 * time.Second

// ErrDeposed is returned, wrapped, if a broker has seen a higher /controller_epoch than this controller's, which means that another controller has
// claimed ZooKeeper.
var ErrDeposed = errors.New("the broker has seen a controller with a higher epoch")

// Config configures a Sender for one controller's claim of ZooKeeper. A new claim requires a new Sender.
type Config struct {
	control.Header
	// Inherited has the registrations that a controller in ZooKeeper mode controlled until this claim. They receive a control.Handover.
	Inherited []kafka.BrokerEpoch
	// Timeout is how long a request may go without sending or receiving any data. Zero means DefaultTimeout.
	Timeout time.Duration
	// Dial connects to a broker's listener.
	Dial link.Dial
	// Deposed, if not nil, is called once from a goroutine of the sender when a broker reports a newer controller. It must not call Close.
	Deposed func(error)
	// Log receives failed and rejected requests. If it is nil, they are discarded.
	Log *slog.Logger
}

func (c *Config) validate() error {
	if c.Listener == "" {
		return errors.New("cannot send metadata to brokers in ZooKeeper mode: the controller's inter.broker.listener.name is not set")
	}
	if c.ControllerEpoch <= 0 {
		return fmt.Errorf("cannot send metadata to brokers in ZooKeeper mode: invalid /controller_epoch %d", c.ControllerEpoch)
	}
	return nil
}

// Sender sends metadata to brokers in ZooKeeper mode. It is safe for concurrent use. The caller of New must close it.
type Sender struct {
	config Config
	images mailbox
	cancel context.CancelFunc
	done   chan struct{}
	once   sync.Once // guards the call to Config.Deposed
	// inherited has the registrations in Config.Inherited that have not had a link yet. Only run uses it.
	inherited []kafka.BrokerEpoch

	mu     sync.Mutex
	latest kafka.Offset // offset of the latest published image
	links  map[kafka.BrokerID]*brokerLink
}

// New starts a sender that has no image yet.
func New(c Config) (*Sender, error) {
	if err := c.validate(); err != nil {
		return nil, err
	}
	if c.Timeout == 0 {
		c.Timeout = DefaultTimeout
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &Sender{config: c, images: newMailbox(), cancel: cancel, done: make(chan struct{}), latest: -1, links: map[kafka.BrokerID]*brokerLink{}}
	s.inherited = slices.Clone(c.Inherited)
	go s.run(ctx)
	return s, nil
}

// Publish queues an image for the brokers and returns immediately. Only the latest image is kept, so a slow broker receives several changes together.
// Images must be published in offset order; an older image is ignored. A published image must be complete, because brokers delete anything that is
// not in it.
func (s *Sender) Publish(im *image.Image) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if im.At().Offset < s.latest {
		return
	}
	s.latest = im.At().Offset
	s.images.put(im)
}

// PublishAndWait is like Publish, but waits until each broker has acknowledged the image or failed. A broker that hangs delays it by only a few seconds.
func (s *Sender) PublishAndWait(ctx context.Context, im *image.Image) {
	const pollInterval, maxWait = 10 * time.Millisecond, 5 * time.Second
	s.Publish(im)
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	for b := range im.Brokers() {
		responded := func(st Status) bool { return st.Broker == b.ID && (st.Lag == 0 || st.Err != nil) }
		for control.Target(b) && !slices.ContainsFunc(s.Status(), responded) {
			if !clock.Sleep(ctx, pollInterval) {
				return
			}
		}
	}
}

// Close stops the sender, cancels in-flight requests and waits for all goroutines to exit.
func (s *Sender) Close() {
	s.cancel()
	<-s.done
}

// Status reports how much metadata a broker has received.
type Status struct {
	Broker  kafka.BrokerID
	Epoch   kafka.BrokerEpoch // epoch of the broker's registration
	Address string
	// AckedOffset is the offset of the latest image that the broker has acknowledged, or -1 if there is none.
	AckedOffset kafka.Offset
	// Lag is the number of offsets by which AckedOffset is behind the latest published image.
	Lag int64
	// Requests is the number of requests that received a response.
	Requests int64
	// Refused is the number of partition-level errors in the responses.
	Refused int64
	// Err is the error of the last attempt, or nil if it succeeded.
	Err error
}

// Status returns the status of each broker in ZooKeeper mode, sorted by ID.
func (s *Sender) Status() []Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []Status
	for _, id := range slices.Sorted(maps.Keys(s.links)) {
		st := s.links[id].report()
		if s.latest >= 0 {
			st.Lag = int64(s.latest - max(st.AckedOffset, -1))
		}
		out = append(out, st)
	}
	return out
}

// run owns the set of links, one for each broker that receives control requests.
func (s *Sender) run(ctx context.Context) {
	defer close(s.done)
	for ctx.Err() == nil {
		select {
		case <-s.images.wake:
			s.dispatch(ctx, s.images.take())
		case <-ctx.Done():
		}
	}
	for id := range s.links {
		s.drop(id)
	}
}

// dispatch passes an image to every link. It first stops the links of departed brokers and starts links for new ones. A broker that has registered
// again gets a new link.
func (s *Sender) dispatch(ctx context.Context, im *image.Image) {
	for id, l := range s.links {
		if b := im.Broker(id); b == nil || !control.Target(b) || b.Epoch != l.broker.Epoch {
			s.drop(id)
		}
	}
	for b := range im.Brokers() {
		if !control.Target(b) {
			continue
		}
		if s.links[b.ID] == nil {
			s.startLink(ctx, b)
		}
		s.links[b.ID].images.put(im)
	}
}

func (s *Sender) startLink(ctx context.Context, b *image.Broker) {
	ctx, cancel := context.WithCancel(ctx)
	l := &brokerLink{sender: s, broker: b, images: newMailbox(), cancel: cancel, done: make(chan struct{})}
	l.status = Status{Broker: b.ID, Epoch: b.Epoch, AckedOffset: -1}
	if i := slices.Index(s.inherited, b.Epoch); i >= 0 {
		l.inherited, s.inherited = true, slices.Delete(s.inherited, i, i+1)
	}
	s.mu.Lock()
	s.links[b.ID] = l
	s.mu.Unlock()
	go l.run(ctx)
}

// drop stops a link and waits for it to exit.
func (s *Sender) drop(id kafka.BrokerID) {
	l := s.links[id]
	l.cancel()
	<-l.done
	s.mu.Lock()
	delete(s.links, id)
	s.mu.Unlock()
}

// deposed reports a newer controller to Config.Deposed.
func (s *Sender) deposed(err error) {
	if s.config.Deposed != nil {
		s.once.Do(func() { s.config.Deposed(err) })
	}
}

// mailbox is a queue of capacity one that holds the latest image. A newer image replaces an older one because it includes all of the older image's
// changes.
type mailbox struct {
	mu   *sync.Mutex
	held **image.Image
	wake chan struct{}
}

func newMailbox() mailbox {
	return mailbox{mu: new(sync.Mutex), held: new(*image.Image), wake: make(chan struct{}, 1)}
}

func (m mailbox) put(im *image.Image) {
	m.mu.Lock()
	defer m.mu.Unlock()
	*m.held = im
	select {
	case m.wake <- struct{}{}:
	default: // a wakeup is already pending
	}
}

// take returns the latest image. It is non-nil after a wakeup.
func (m mailbox) take() *image.Image {
	m.mu.Lock()
	defer m.mu.Unlock()
	return *m.held
}
