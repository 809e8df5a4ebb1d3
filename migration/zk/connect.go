package zk

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"time"

	client "github.com/go-zookeeper/zk"
)

// maxResponse limits the size of one ZooKeeper response. The names of 100,000 topics take about 4 MiB, and a znode holds at most 1 MiB with the
// default server configuration.
const maxResponse = 64 << 20

// maxRequest limits the size of one request, and is enough for a topic with 250,000 partitions. By default, servers accept 1 MiB (jute.maxbuffer) and
// close the connection on a larger request.
const maxRequest = 8 << 20

// DefaultSessionTimeout is Kafka's default zookeeper.session.timeout.ms.
const DefaultSessionTimeout = 18 * time.Second

// Config configures a connection to ZooKeeper.
type Config struct {
	// Connect is Kafka's zookeeper.connect: a comma-separated list of HOST:PORT with an optional chroot at the end, such as a:2181,b:2181/kafka.
	Connect string
	// SessionTimeout is the timeout requested from ZooKeeper. Zero means DefaultSessionTimeout.
	SessionTimeout time.Duration
	Security
	// Log receives the connection's log messages. If it is nil, they are discarded.
	Log *slog.Logger
}

// Client is a ZooKeeper session. It is safe for concurrent use. The caller of Open must close it.
type Client struct {
	conn   *client.Conn
	chroot string
	setACL bool
	dialer *dialer
	events <-chan client.Event
	closed atomic.Bool // Close was called
}

// ParseConnect splits zookeeper.connect into the servers and the chroot, which is "" if there is none.
func ParseConnect(connect string) (servers []string, chroot string, err error) {
	hosts, path, found := strings.Cut(connect, "/")
	if found && path != "" {
		chroot = "/" + strings.TrimSuffix(path, "/")
		if strings.Contains(chroot, "//") {
			return nil, "", fmt.Errorf("zookeeper.connect %q has invalid chroot %q", connect, chroot)
		}
	}
	for server := range strings.SplitSeq(hosts, ",") {
		server = strings.TrimSpace(server)
		if _, _, err := net.SplitHostPort(server); err != nil {
			return nil, "", fmt.Errorf("zookeeper.connect %q: %q is not HOST:PORT", connect, server)
		}
		servers = append(servers, server)
	}
	return servers, chroot, nil
}

// Open connects to ZooKeeper and waits until a session is established or ctx is done.
func Open(ctx context.Context, c Config) (*Client, error) {
	servers, chroot, err := ParseConnect(c.Connect)
	if err != nil {
		return nil, err
	}
	if c.SessionTimeout == 0 {
		c.SessionTimeout = DefaultSessionTimeout
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	z := &Client{chroot: chroot, setACL: c.SetACL, dialer: &dialer{security: c.Security}}
	z.conn, z.events, err = client.Connect(servers, c.SessionTimeout,
		client.WithHostProvider(new(hosts)), client.WithDialer(z.dialer.dial), client.WithLogger(logger{c.Log}), client.WithLogInfo(false),
		client.WithMaxBufferSize(maxResponse), client.WithMaxConnBufferSize(maxRequest))
	if err != nil {
		return nil, fmt.Errorf("connect to ZooKeeper at %s: %w", c.Connect, err)
	}
	if err := z.awaitSession(ctx, c.Digest); err != nil {
		z.conn.Close()
		return nil, fmt.Errorf("connect to ZooKeeper at %s: %w", c.Connect, err)
	}
	return z, nil
}

// awaitSession waits for the session and then adds the digest credentials, if any.
func (z *Client) awaitSession(ctx context.Context, digest string) error {
	for z.conn.State() != client.StateHasSession {
		select {
		case e := <-z.events:
			rejected, err := z.dialer.lastError()
			if rejected {
				return err
			}
			if e.State == client.StateAuthFailed {
				return errors.New("ZooKeeper authentication failed")
			}
		case <-ctx.Done():
			err := context.Cause(ctx)
			if _, why := z.dialer.lastError(); why != nil {
				err = fmt.Errorf("%w (%w)", err, why)
			}
			return fmt.Errorf("no session established: %w", err)
		}
	}
	if digest == "" {
		return nil
	}
	defer z.closeWhenDone(ctx)()
	if err := z.conn.AddAuth("digest", []byte(digest)); err != nil {
		return fmt.Errorf("authenticate with the digest scheme: %w", err)
	}
	return nil
}

// Close ends the session. It waits at most a second for ZooKeeper to acknowledge.
func (z *Client) Close() {
	z.closed.Store(true)
	z.conn.Close()
}

// closeWhenDone closes the connection when ctx is done, because the library's requests do not take a context. This fails all requests and ends the
// session, and the client cannot be used afterward.
func (z *Client) closeWhenDone(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, z.conn.Close)
}

// path prepends the chroot to a Kafka path.
func (z *Client) path(p string) string {
	if p == "/" && z.chroot != "" {
		return z.chroot
	}
	return z.chroot + p
}

// logger forwards the library's messages to slog at debug level. They repeat while no server responds, and important failures are also returned as
// errors.
type logger struct{ log *slog.Logger }

// Printf implements the library's Logger interface.
func (l logger) Printf(format string, args ...any) { l.log.Debug(fmt.Sprintf(format, args...)) }
