package testaws

import (
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/testkit/testcert"
)

// MSK is a proxy that adds TLS and IAM authentication to the plaintext listener of a real broker. The broker must advertise Address.
type MSK struct {
	Address string
	// Truststore is the path of the CA certificate.
	Truststore string
	// SessionMillis is the lifetime of new sessions. A request on an expired session closes the connection. 0 means no limit.
	SessionMillis atomic.Int64
	// RejectReauthentication simulates credentials whose principal changes with each refresh, as with EKS Pod Identity.
	RejectReauthentication atomic.Bool
	// Reauthentications counts the attempts.
	Reauthentications atomic.Int64

	aws      *AWS
	listener net.Listener
}

// ListenMSK opens the proxy's port.
func (a *AWS) ListenMSK() *MSK {
	a.t.Helper()
	ca := testcert.New(a.t, "msk")
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{ca.Issue(a.t, pkix.Name{CommonName: "broker"}, time.Hour)}})
	if err != nil {
		a.t.Fatal(err)
	}
	context.AfterFunc(a.t.Context(), func() { l.Close() })
	return &MSK{Address: l.Addr().String(), Truststore: a.Write("msk-ca.pem", string(ca.PEM())), aws: a, listener: l}
}

// Forward serves clients in the background until the test ends.
func (m *MSK) Forward(broker string) {
	var running sync.WaitGroup
	m.aws.t.Cleanup(running.Wait)
	running.Go(func() {
		for {
			client, err := m.listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { m.serve(client, broker) })
		}
	})
}

// session is the SASL state of a connection.
type session struct {
	mechanism, keyID string
	expiry           time.Time
}

func (m *MSK) serve(client net.Conn, address string) {
	defer client.Close()
	broker, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer broker.Close()
	defer context.AfterFunc(m.aws.t.Context(), func() { client.Close(); broker.Close() })()
	for s := new(session); err == nil; {
		var frame []byte
		if frame, err = readFrame(client); err != nil {
			return
		}
		switch key := kmsg.Key(binary.BigEndian.Uint16(frame[4:])); {
		case key == kmsg.SASLHandshake, key == kmsg.SASLAuthenticate:
			frame, err = m.respond(s, key.Request(), frame)
		case key == kmsg.ApiVersions, s.keyID != "" && (s.expiry.IsZero() || time.Now().Before(s.expiry)):
			if _, err = broker.Write(frame); err == nil {
				frame, err = readFrame(broker)
			}
		default:
			return
		}
		if err == nil {
			_, err = client.Write(frame)
		}
	}
}

// readFrame returns a request or a response, including its size.
func readFrame(r io.Reader) ([]byte, error) {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, err
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	_, err := io.ReadFull(r, frame[4:])
	return frame, err
}

// respond handles a SASL request. The frame has the size, the key, the version, the correlation ID and the client ID before the body.
func (m *MSK) respond(s *session, req kmsg.Request, frame []byte) ([]byte, error) {
	req.SetVersion(int16(binary.BigEndian.Uint16(frame[6:])))
	out, body := append(make([]byte, 4), frame[8:12]...), frame[14+max(0, int16(binary.BigEndian.Uint16(frame[12:]))):]
	if req.IsFlexible() {
		out, body = append(out, 0), body[1:]
	}
	if err := req.ReadFrom(body); err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	switch req := req.(type) {
	case *kmsg.SASLHandshakeRequest:
		s.mechanism = req.Mechanism
	case *kmsg.SASLAuthenticateRequest:
		result := resp.(*kmsg.SASLAuthenticateResponse)
		if err := m.authenticate(s, req.SASLAuthBytes, result); err != nil {
			*s = session{}
			result.ErrorCode, result.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("Access denied: "+err.Error())
		}
	}
	out = resp.AppendTo(out)
	binary.BigEndian.PutUint32(out, uint32(len(out)-4))
	return out, nil
}

func (m *MSK) authenticate(s *session, message []byte, resp *kmsg.SASLAuthenticateResponse) error {
	r, err := Verify(s.mechanism, message)
	if err != nil {
		return err
	}
	host := "kafka." + Region + ".amazonaws.com"
	if s.mechanism == "AWS_MSK_IAM" {
		host, resp.SASLAuthBytes = "127.0.0.1", []byte(`{"version":"2020_10_22","request-id":"1"}`)
	}
	if r.Host != host || r.Region != Region {
		return fmt.Errorf("the request is signed for %s in %s", r.Host, r.Region)
	}
	if s.keyID != "" {
		if m.Reauthentications.Add(1); s.keyID != r.KeyID || m.RejectReauthentication.Load() {
			return fmt.Errorf("cannot change the principal %s during reauthentication", s.keyID)
		}
	}
	s.keyID, s.expiry = r.KeyID, time.Time{}
	if resp.SessionLifetimeMillis = m.SessionMillis.Load(); resp.SessionLifetimeMillis > 0 {
		s.expiry = time.Now().Add(time.Duration(resp.SessionLifetimeMillis) * time.Millisecond)
	}
	return nil
}
