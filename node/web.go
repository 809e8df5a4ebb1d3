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
	"kvorum/listener/secure"
)

// web is the HTTP port of a node. It answers from before anything is opened, which may
// wait for other controllers or for room on a disk, to the node's end.
type web struct {
	port   net.Listener
	server *http.Server
	always observed                     // what there is to look at in every phase
	pages  *consolePort                 // nil: there is no console
	page   atomic.Pointer[http.Handler] // of what there is now
	failed chan error                   // of 1
	stop   context.CancelFunc           // what runs beside the server
	ended  sync.WaitGroup               // until nothing is served any more
}

// bindHTTP takes the HTTP port, before anything else is opened; nil for none. The keys are nil
// where it is in clear.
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

// serveHTTP serves the port until close; pages are nil where there is no console.
func serveHTTP(port net.Listener, keys *secure.Server, always observed, pages *consolePort) *web {
	w := &web{port: port, always: always, pages: pages, failed: make(chan error, 1)}
	w.server = &http.Server{
		Handler:           http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) { (*w.page.Load()).ServeHTTP(out, r) }),
		ReadHeaderTimeout: headerTime, ReadTimeout: headerTime, WriteTimeout: answerTime, IdleTimeout: time.Minute,
		MaxHeaderBytes: headerBytes, ErrorLog: slog.NewLogLogger(always.logger.Handler(), slog.LevelDebug),
		ConnContext: withSlot,
	}
	w.put(nil, nil, "the node is starting")
	ctx, stop := context.WithCancel(context.Background())
	w.stop = stop
	if pages != nil {
		w.ended.Go(func() { pages.watch(ctx) })
	}
	accepting := net.Listener(&limited{Listener: port, slots: make(chan struct{}, httpConnections), visitors: make(chan struct{}, visitorConnections)})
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

// show lets /metrics, /health and /ready tell of the node's roles; one that it has not is
// nil.
func (w *web) show(c *controllerRole, b *brokerRole) {
	if w != nil {
		w.put(c, b, "")
	}
}

// watch ends with ctx, and then the node is stopping, or with the error of the port.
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

// put replaces what there is to look at.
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
		o.broker, o.problems = b.Broker, b.Problems // which include those of the controller
	}
	mux := o.handler()
	if w.pages != nil {
		w.pages.follow(c, b)
		mux.Handle("/", w.pages)
	}
	handler := http.Handler(mux)
	w.page.Store(&handler)
}
