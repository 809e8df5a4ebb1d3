package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/listener/secure"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
)

// bind binds the ports of all listeners.
func (b *Broker) bind(ctx context.Context) error {
	connections := b.cfg.Node.Connections
	var err error
	if b.slots, err = listener.SlotsOf(ctx, &connections); err != nil {
		return err
	}
	b.hosts = newHostLimits(b.slots, connections.Hosts, b.logger)
	audit := listener.NewAudit(b.logger, b.cfg.Node.Authorizer).WithTrail(b.cfg.Trail, b.topicName)
	for _, l := range b.cfg.Node.Broker.Listeners {
		kind := protocol.Broker
		if l.Name == b.cfg.Node.Broker.InterBroker {
			kind |= protocol.InterBroker
		}
		secured, err := b.secure(&l)
		if err != nil {
			return err
		}
		authenticate, err := b.authenticate(&l)
		if err != nil {
			return err
		}
		bound, err := listener.New(ctx, listener.Config{
			Name: l.Name, Addr: l.Bind.String(), Listen: b.cfg.Listen, TLS: secured, Authenticate: authenticate,
			Handlers: b.handlers.Bind(kind), Features: b.apiVersionsInfo,
			Slots: b.slots, Privileged: kind&protocol.InterBroker != 0 && len(b.cfg.Node.Broker.Listeners) > 1,
			IdleTimeout: max(0, connections.MaxIdle), MaxRequestBytes: b.cfg.Node.MaxRequestBytes, Budget: b.cfg.Budget, Quotas: b.quotas,
			MaxLoginBytes: l.SASL.Message(), PasswordGrace: l.SASL.Grace(), IsNode: b.isNode, NodeUser: b.nodeUser(l.Name),
			Intercept: b.cfg.Intercept, Events: b.events(), SlowRequest: b.cfg.Node.SlowRequest, Audit: audit, Log: b.logger,
		})
		if err != nil {
			return fmt.Errorf("listen on %s for %s: %w", l.Bind, l.Name, err)
		}
		bound.SetLimits(b.limits(b.layers.Load(), l.Name)) // from the static config, until the first image arrives
		b.listeners = append(b.listeners, bound)
	}
	return nil
}

// connections yields the open connections of all listeners.
func (b *Broker) connections(yield func(*listener.Connection) bool) {
	for _, l := range b.listeners {
		for c := range l.OpenConnections() {
			if !yield(c) {
				return
			}
		}
	}
}

// topicName returns the name of a topic for audit events, or its ID if the topic is unknown.
func (b *Broker) topicName(id kafka.UUID) string {
	if t := b.visible.Load().Topic(id); t != nil {
		return t.Name
	}
	return id.String()
}

// secure loads the keys and certificates of a TLS listener. It returns nil if the listener does not use TLS.
func (b *Broker) secure(l *config.Listener) (listener.TLS, error) {
	if l.TLS == nil {
		return nil, nil
	}
	open := secure.Open
	if l.Name == b.cfg.Node.Broker.InterBroker {
		open = secure.OpenForNodes
	}
	server, err := open(l, b.logger)
	if err != nil {
		return nil, err
	}
	b.certificates = append(b.certificates, server)
	return server, nil
}

// authenticate returns the function that creates a listener's SASL authenticators. It returns nil if the listener does not use SASL.
func (b *Broker) authenticate(l *config.Listener) (func() listener.Authenticator, error) {
	if l.SASL == nil {
		return nil, nil
	}
	known := secure.CredentialSource{Image: b.visible.Load, Cluster: b.cfg.ClusterID, Stale: b.credentialsStale}
	logins, err := secure.OpenLogins(l, known, b.logger)
	if err != nil {
		return nil, err
	}
	b.logins = append(b.logins, logins)
	return logins.New, nil
}

// credentialsStale reports whether the image is too old to authenticate user. Super users can authenticate with an image of any age, because nodes
// are super users and must replicate even without controllers.
func (b *Broker) credentialsStale(user string) bool {
	limit := b.cfg.Node.Broker.LoginsWithoutQuorum
	if limit < 0 || slices.Contains(b.cfg.Node.SuperUsers, "User:"+user) || !b.controllersUnreachable() {
		return false
	}
	age := time.Since(time.UnixMilli(b.visible.Load().At().TimestampMs))
	if lastResponse := b.registrar.LastResponseAt(); !lastResponse.IsZero() { // an idle metadata log may have no recent records
		age = min(age, time.Since(lastResponse))
	}
	return age > limit
}

func (b *Broker) closeListeners(ctx context.Context) error {
	drain, stop := context.WithTimeout(context.WithoutCancel(ctx), drainTime)
	defer stop()
	var group errgroup.Group
	for _, l := range b.listeners {
		group.Go(func() error { return l.Close(drain) })
	}
	if err := group.Wait(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil // connections that did not drain in time have been closed
}

// Addr returns the bound address of the named listener, or nil if no such listener exists.
func (b *Broker) Addr(name string) net.Addr {
	for i, l := range b.cfg.Node.Broker.Listeners {
		if l.Name == name {
			return b.listeners[i].Addr()
		}
	}
	return nil
}

// endpoints returns the advertised endpoints of all listeners, including the inter-broker listener. A listener that is configured with port 0 advertises
// its bound port.
func (b *Broker) endpoints() (all []image.Endpoint, err error) {
	hostname := sync.OnceValues(listener.Hostname)
	for _, l := range b.cfg.Node.Broker.Listeners {
		e := image.Endpoint{Name: l.Name, Host: l.Advertised.Host, Port: l.Advertised.Port, SecurityProtocol: int16(l.Security)}
		if e.Host == "" {
			if e.Host, err = hostname(); err != nil {
				return nil, err
			}
		}
		if tcp, ok := b.Addr(l.Name).(*net.TCPAddr); ok && e.Port == 0 {
			e.Port = uint16(tcp.Port)
		}
		all = append(all, e)
	}
	return all, nil
}
