// Package testdns runs a name server for tests, which can fail or hang.
package testdns

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
)

// Server serves A records over UDP. It is safe for concurrent use.
type Server struct {
	socket net.PacketConn

	mu           sync.Mutex
	records      map[string][]string
	fails, hangs bool
}

// Start starts a server without records at a loopback address. It stops when the test ends.
func Start(t testing.TB, address string) *Server {
	t.Helper()
	socket, err := net.ListenPacket("udp", address)
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{socket: socket, records: map[string][]string{}}
	var serving sync.WaitGroup
	serving.Go(s.serve)
	t.Cleanup(func() {
		socket.Close()
		serving.Wait()
	})
	return s
}

// Resolver returns a resolver that queries only this server. Its pending queries fail when the test ends.
func (s *Server) Resolver(t testing.TB) *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		conn, err := net.Dial("udp", s.socket.LocalAddr().String())
		if err == nil {
			context.AfterFunc(t.Context(), func() { conn.Close() })
		}
		return conn, err
	}}
}

// Set replaces the IPv4 addresses of a name. A name without addresses does not exist.
func (s *Server) Set(name string, addresses ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.records[name+"."] = addresses
}

// Fail makes the server respond with SERVFAIL.
func (s *Server) Fail() { s.setOutage(true, false) }

// Hang makes the server ignore queries.
func (s *Server) Hang() { s.setOutage(false, true) }

// Restore ends an outage.
func (s *Server) Restore() { s.setOutage(false, false) }

func (s *Server) setOutage(fails, hangs bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fails, s.hangs = fails, hangs
}

func (s *Server) serve() {
	packet := make([]byte, 1500)
	for {
		n, client, err := s.socket.ReadFrom(packet)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(packet[:n]) != nil || len(m.Questions) != 1 || !s.respond(&m) {
			continue
		}
		if response, err := m.Pack(); err == nil {
			_, _ = s.socket.WriteTo(response, client) // the client retries
		}
	}
}

// respond turns a query into its response, and reports whether to send it.
func (s *Server) respond(m *dnsmessage.Message) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	m.Response, m.Authoritative, m.Additionals = true, true, nil
	q := m.Questions[0]
	switch addresses := s.records[q.Name.String()]; {
	case s.fails:
		m.RCode = dnsmessage.RCodeServerFailure
	case len(addresses) == 0:
		m.RCode = dnsmessage.RCodeNameError
	case q.Type == dnsmessage.TypeA:
		for _, a := range addresses {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: netip.MustParseAddr(a).As4()},
			})
		}
	}
	return !s.hangs
}
