package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker"
	"kvorum/config"
	"kvorum/internal/bounded/httplimit"
	"kvorum/listener/secure"
)

// httpConnections limits the HTTP connections that have not requested a console page, such as health probes and Prometheus scrapes.
const httpConnections = 64

// web is a node's HTTP listener. It serves for the whole life of the node. That includes startup, which may wait for other controllers or for disk
// space.
type web struct {
	port   net.Listener
	server *http.Server
	always statusSources                // the sources that exist in every phase
	pages  *consolePort                 // nil if the console is disabled
	page   atomic.Pointer[http.Handler] // the handler for the current phase
	failed chan error                   // capacity 1
	stop   context.CancelFunc           // stops the background goroutines
	ended  sync.WaitGroup               // tracks the server and the background goroutines
}

// bindHTTP binds the HTTP port before anything else is opened. port is nil if no HTTP listener is configured, and keys is nil if it does not use TLS.
func bindHTTP(ctx context.Context, cfg *config.Node, logger *slog.Logger) (port net.Listener, keys *secure.Server, err error) {
	at := cfg.MetricsListener
	if at == nil {
		return nil, nil, nil
	}
	if cfg.MetricsTLS != nil {
		if keys, err = secure.Open(&config.Listener{Name: config.MetricsName, TLS: cfg.MetricsTLS}, logger); err != nil {
			return nil, nil, fmt.Errorf("kvorum.metrics.listener: %w", err)
		}
	}
	if port, err = new(net.ListenConfig).Listen(ctx, "tcp", at.String()); err != nil {
		return nil, nil, fmt.Errorf("listen on kvorum.metrics.listener %s: %w", at, err)
	}
	return port, keys, nil
}

// serveHTTP serves port until close is called. pages is nil if the console is disabled.
func serveHTTP(port net.Listener, keys *secure.Server, always statusSources, pages *consolePort) *web {
	w := &web{port: port, always: always, pages: pages, failed: make(chan error, 1)}
	w.server = &http.Server{
		Handler:           http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) { (*w.page.Load()).ServeHTTP(out, r) }),
		ReadHeaderTimeout: headerTimeout, ReadTimeout: headerTimeout, WriteTimeout: responseTimeout, IdleTimeout: time.Minute,
		MaxHeaderBytes: headerBytes, ErrorLog: slog.NewLogLogger(always.logger.Handler(), slog.LevelDebug),
		ConnContext: httplimit.ConnContext, ConnState: httplimit.ConnState,
	}
	w.put(nil, nil, "the node is starting")
	ctx, stop := context.WithCancel(context.Background())
	w.stop = stop
	if pages != nil {
		w.ended.Go(func() { pages.watch(ctx) })
	}
	accepting := httplimit.Listener(port, httpConnections)
	if keys != nil {
		w.ended.Go(func() { keys.Watch(ctx) })
		accepting = tls.NewListener(accepting, &tls.Config{
			MinVersion:         tls.VersionTLS12,
			GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return keys.Config(), nil },
		})
	}
	w.ended.Go(func() {
		if err := w.server.Serve(accepting); !errors.Is(err, http.ErrServerClosed) {
			w.failed <- fmt.Errorf("serve metrics: %w", err)
		}
	})
	return w
}

func (w *web) close() {
	w.stop()
	_ = w.server.Close()
	w.ended.Wait()
}

// show adds the node's roles to /metrics and the health checks. A role that the node lacks is nil.
func (w *web) show(c *controllerRole, b *brokerRole) {
	if w != nil {
		w.put(c, b, "")
	}
}

// watch blocks until ctx is canceled or the HTTP server fails, and returns the server's error. It then reports the node as stopping.
func (w *web) watch(ctx context.Context) error {
	if w == nil {
		return nil
	}
	defer w.put(nil, nil, "the node is stopping")
	select {
	case err := <-w.failed:
		return err
	case <-ctx.Done():
		return nil
	}
}

// put installs the handler for the given roles and phase.
func (w *web) put(c *controllerRole, b *brokerRole, phase string) {
	o := w.always
	o.phase = phase
	if c != nil {
		o.controller, o.raft, o.expiry, o.problems = c.ctl, c.log.WriteMetrics, c.expiry, c.Problems
		o.certificates = broker.Certificates(slices.Collect(maps.Values(c.certificates)))
		if c.migration != nil {
			o.migration = migrationCollector{c.migration.Status}
		}
	}
	if b != nil {
		o.broker, o.problems = b.Broker, b.Problems // includes the controller's problems
	}
	mux := o.handler()
	if w.pages != nil {
		w.pages.follow(c, b)
		mux.Handle("/", w.pages)
	}
	handler := http.Handler(mux)
	w.page.Store(&handler)
}
