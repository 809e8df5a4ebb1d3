package node

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/config"
	"kvorum/internal/bounded/httplimit"
	"kvorum/listener/secure"
	"kvorum/metadatalog/image"
)

// consoleConnections limits the HTTP connections that have requested a console page. A browser keeps up to six open.
const consoleConnections = 96

// Console is the web console for the cluster (kvorum.console.enable).
type Console interface {
	http.Handler
	// Watch records cluster activity for the console's charts until ctx is canceled.
	Watch(ctx context.Context)
}

// consolePort serves the console on the HTTP listener. It creates the console on the first page request, so an unused console costs nothing.
type consolePort struct {
	cfg  *config.Node
	open func(*ConsoleAccess) (Console, error)
	// metadata returns the cluster's metadata. It points to a nil function while the node is not serving.
	metadata atomic.Pointer[func() *image.Image]
	opened   chan Console // capacity 1; passes the latest console to watch
	served   func() RequestStats
	keys     *secure.Server // TLS of the HTTP listener; nil for plaintext
	logger   *slog.Logger
	// connections is separate from the listener's table, so that browsers cannot block probes.
	connections *httplimit.Table

	mu     sync.Mutex
	access ConsoleAccess // what pages was created with
	pages  Console
}

// newConsolePort returns nil if the console is disabled.
func newConsolePort(cfg *config.Node, o *Options, keys *secure.Server, served func() RequestStats) *consolePort {
	if !cfg.Console || o.Console == nil {
		return nil
	}
	return &consolePort{cfg: cfg, open: o.Console, opened: make(chan Console, 1), served: served, keys: keys, logger: o.Logger,
		connections: httplimit.NewTable(consoleConnections)}
}

// clientPrincipal returns the principal of the request's client certificate, according to the HTTP listener's ssl.principal.mapping.rules. It returns
// "" if there is no certificate.
func (p *consolePort) clientPrincipal(r *http.Request) (string, error) {
	if p.keys == nil || r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return "", nil
	}
	principal, err := p.keys.Principal(r.TLS)
	return principal.String(), err
}

// follow selects the role that supplies the metadata. A role that the node lacks is nil, and both are nil while the node is not serving.
func (p *consolePort) follow(c *controllerRole, b *brokerRole) {
	metadata := metadataOf(c, b)
	p.metadata.Store(&metadata)
}

// metadataOf returns the function that returns a node's current metadata, or nil if both roles are nil.
func metadataOf(c *controllerRole, b *brokerRole) func() *image.Image {
	switch {
	case b != nil:
		return b.Image
	case c != nil:
		return func() *image.Image { return c.ctl.State().Image }
	}
	return nil
}

// ServeHTTP implements http.Handler.
func (p *consolePort) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !httplimit.Move(r.Context(), p.connections) {
		w.Header().Set("Connection", "close")
		http.Error(w, "Too many browser connections to this node. Close some console tabs, or use another node.", http.StatusServiceUnavailable)
		return
	}
	// Console forms can be larger than other requests on this port, so allow more time to read them.
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(responseTimeout)) // on failure, headerTimeout still applies
	pages, err := p.current()
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	pages.ServeHTTP(w, r)
}

// image returns the node's current metadata, or an empty image while the node is not serving.
func (p *consolePort) image() *image.Image {
	if metadata := *p.metadata.Load(); metadata != nil {
		return metadata()
	}
	return image.Empty()
}

// current returns a console that matches the cluster's current listeners. It creates a new one if they have changed, for example because
// authentication was enabled since the last request.
func (p *consolePort) current() (Console, error) {
	if *p.metadata.Load() == nil {
		return nil, errNotServing
	}
	access, err := consoleAccess(p.cfg, p.image())
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pages != nil && p.access.same(access) {
		return p.pages, nil
	}
	access.Brokers = func() []string { return addressesOf(p.cfg, p.image(), access.Listener) }
	access.Stats, access.ClientPrincipal = p.served, p.clientPrincipal
	pages, err := p.open(access)
	if err != nil { // the error may contain local file paths, so only log it
		p.logger.Warn("cannot create the console", "error", err)
		return nil, errConsoleFailed
	}
	p.access, p.pages = *access, pages
	select {
	case <-p.opened:
	default:
	}
	p.opened <- pages
	return pages, nil
}

// watch runs Watch on the latest console until ctx is canceled.
func (p *consolePort) watch(ctx context.Context) {
	var watching sync.WaitGroup
	defer watching.Wait()
	stop := func() {}
	defer func() { stop() }()
	for {
		select {
		case pages := <-p.opened:
			stop()
			one, end := context.WithCancel(ctx)
			stop = end
			watching.Go(func() { pages.Watch(one) })
		case <-ctx.Done():
			return
		}
	}
}
