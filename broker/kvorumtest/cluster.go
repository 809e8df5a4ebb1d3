package kvorumtest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"golang.org/x/sync/errgroup"

	"kvorum/internal/kafka"
)

// Cluster is an in-process cluster of brokers with the IDs 1, 2 and so on. Broker 1 is also the only controller. Create a Cluster with StartCluster
// or New.
type Cluster struct {
	// Bootstrap is the address of broker 1. Use it as your client's bootstrap server.
	Bootstrap string

	options *options
	id      string
	dir     string
	faults  faults

	mu      sync.Mutex // held while brokers start and stop
	members []*member
	stopped error // errors from brokers that were stopped; returned by Close
	closed  bool
}

// New starts a cluster like StartCluster but does not need a testing.TB, so you can use it in TestMain, examples and programs. Call Close when you
// are done with the cluster. ctx limits only the startup.
func New(ctx context.Context, brokers int, opts ...Option) (*Cluster, error) {
	if brokers < 1 {
		return nil, fmt.Errorf("kvorumtest: invalid number of brokers %d: a cluster needs at least 1", brokers)
	}
	id, err := kafka.RandomUUID(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("kvorumtest: %w", err)
	}
	dir, err := os.MkdirTemp("", "kvorumtest-")
	if err != nil {
		return nil, fmt.Errorf("kvorumtest: %w", err)
	}
	c := &Cluster{options: optionsOf(opts), id: id.String(), dir: dir}
	c.options.multiBroker = brokers > 1
	for id := 1; id <= brokers; id++ {
		c.members = append(c.members, &member{id: id, dir: filepath.Join(dir, strconv.Itoa(id)), client: anyPort, controller: anyPort})
	}
	if err := c.open(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("kvorumtest: %w", err), c.Close())
	}
	return c, nil
}

// open starts broker 1, then the other brokers, and then creates the initial topics.
func (c *Cluster) open(ctx context.Context) error {
	if err := c.start(ctx, c.members[0]); err != nil {
		return err
	}
	c.Bootstrap = c.members[0].client
	group, starting := errgroup.WithContext(ctx)
	for _, m := range c.members[1:] {
		group.Go(func() error { return c.start(starting, m) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return c.seed(ctx)
}

// Stop shuts down the broker with the given ID, or does nothing if it is already stopped. Use Start to restart it. Broker 1 is the only controller,
// so the cluster cannot elect leaders or change metadata while you have it stopped. Stop panics if the cluster has no broker with that ID.
func (c *Cluster) Stop(id int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.members[id-1]
	if m.stop == nil {
		return
	}
	c.stopped = errors.Join(c.stopped, m.end())
	m.keepPorts()
}

// Start restarts a stopped broker at the same address and with its data intact. It returns once the broker is serving. Use ctx to limit the wait.
func (c *Cluster) Start(ctx context.Context, id int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
		return errors.New("kvorumtest: the cluster is closed")
	case id < 1 || id > len(c.members):
		return fmt.Errorf("kvorumtest: broker %d not found: valid IDs are 1 to %d", id, len(c.members))
	case c.members[id-1].stop != nil:
		return fmt.Errorf("kvorumtest: broker %d is already running", id)
	}
	if err := c.start(ctx, c.members[id-1]); err != nil {
		return fmt.Errorf("kvorumtest: %w", err)
	}
	return nil
}

// Close stops all brokers, the controller last, and removes their files. It returns any errors that the brokers encountered after they started. You
// need to call it only for a cluster from New, because StartCluster closes its cluster when the test ends. Further calls do nothing.
func (c *Cluster) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil
	}
	c.closed = true
	// Each controlled shutdown waits for a heartbeat of the other brokers, so the brokers that are not the controller stop concurrently.
	errs := make([]error, len(c.members))
	var stopping sync.WaitGroup
	for i := 1; i < len(c.members); i++ {
		stopping.Go(func() { errs[i] = c.members[i].end() })
	}
	stopping.Wait()
	errs[0] = c.members[0].end()
	if err := errors.Join(c.stopped, errors.Join(errs...), os.RemoveAll(c.dir)); err != nil {
		return fmt.Errorf("kvorumtest: %w", err)
	}
	return nil
}
