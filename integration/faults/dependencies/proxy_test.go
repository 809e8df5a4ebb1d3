//go:build processes

package dependencies

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"

	"kvorum/integration/kit/loopback"
)

// proxy forwards TCP connections to a service, and simulates the service's outages. Only the test's goroutine may call its methods.
type proxy struct {
	address string // the address that the nodes connect to

	t      *testing.T
	target string
	stop   context.CancelFunc // closes the listener and all connections
	work   sync.WaitGroup
}

func startProxy(t *testing.T, target string) *proxy {
	p := &proxy{address: loopback.Address(t), t: t, target: target, stop: func() {}}
	p.restore()
	t.Cleanup(p.fail)
	return p
}

// fail closes all connections and refuses new connections.
func (p *proxy) fail() {
	p.stop()
	p.work.Wait()
}

// hang closes all connections, and then accepts connections without ever responding.
func (p *proxy) hang() {
	p.serve(func(client net.Conn) { _, _ = io.Copy(io.Discard, client) })
}

// restore closes all connections and forwards new connections.
func (p *proxy) restore() {
	p.serve(func(client net.Conn) {
		server, err := net.Dial("tcp", p.target)
		if err != nil {
			return
		}
		p.work.Go(func() {
			defer server.Close()
			_, _ = io.Copy(server, client)
		})
		_, _ = io.Copy(client, server)
	})
}

func (p *proxy) serve(handle func(net.Conn)) {
	p.fail()
	l, err := net.Listen("tcp", p.address)
	if err != nil {
		p.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	p.stop = func() {
		l.Close()
		cancel()
	}
	p.work.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			p.work.Go(func() {
				defer client.Close()
				defer context.AfterFunc(ctx, func() { client.Close() })()
				handle(client)
			})
		}
	})
}
