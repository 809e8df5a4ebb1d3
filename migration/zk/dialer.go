package zk

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
)

// Security configures how a session authenticates to a secured ZooKeeper and which ACLs it sets on new znodes. The zero value is for an unsecured
// ZooKeeper.
type Security struct {
	// TLS returns the TLS configuration for a host. It is nil for plain TCP.
	TLS func(host string) *tls.Config
	// Login holds the credentials for SASL with a password. Kerberos is the mechanism for SASL with Kerberos, or nil if it is not used.
	Login    Login
	Kerberos sasl.Mechanism
	// Digest, if not empty, is the USER:PASSWORD for ZooKeeper's digest scheme.
	Digest string
	// SetACL gives new znodes the same ACLs as brokers with zookeeper.set.acl=true do.
	SetACL bool
}

func (s *Security) usesSASL() bool { return s.Login != (Login{}) || s.Kerberos != nil }

// dialer opens the connections of a session. After an error the library silently tries the next server, so dialer keeps the last error.
type dialer struct {
	security Security

	mu      sync.Mutex
	last    error
	refused bool // last is an authentication failure, which a retry cannot fix
}

func (d *dialer) recordError(err error, rejected bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.last, d.refused = err, rejected
}

// lastError returns the reason that there is no session, or nil if it is unknown.
func (d *dialer) lastError() (rejected bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.refused, d.last
}

// dial is the dial function passed to the library.
func (d *dialer) dial(network, address string, timeout time.Duration) (net.Conn, error) {
	conn, err := d.connect(network, address, timeout)
	d.recordError(err, false)
	if err != nil || !d.security.usesSASL() {
		return conn, err
	}
	return &saslConn{Conn: conn, dialer: d, address: address}, nil
}

// handshakeTimeout limits the TLS handshake. The library allows one second for the entire connection, which a busy JVM may need for its first
// handshake alone.
const handshakeTimeout = 10 * time.Second

func (d *dialer) connect(network, address string, timeout time.Duration) (net.Conn, error) {
	conn, err := net.DialTimeout(network, address, timeout)
	if err != nil || d.security.TLS == nil {
		return conn, err
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	tlsConn := tls.Client(conn, d.security.TLS(host))
	if err := tlsConn.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, fmt.Errorf("TLS handshake with %s: %w", address, err)
	}
	return tlsConn, nil
}

// saslConn is a connection that performs SASL authentication itself, because the library does not support SASL. A server accepts SASL requests after
// its first response, so saslConn withholds that response from the library until authentication completes.
type saslConn struct {
	net.Conn
	dialer  *dialer
	address string
	read    bool   // the first response has been read
	held    []byte // part of the first response not yet returned
}

// Read authenticates on the first call and then returns the server's data. The library never calls it concurrently.
func (e *saslConn) Read(p []byte) (int, error) {
	if !e.read {
		e.read = true
		response, err := e.authenticate()
		if err != nil {
			return 0, err
		}
		e.held = response
	}
	if len(e.held) > 0 {
		n := copy(p, e.held)
		e.held = e.held[n:]
		return n, nil
	}
	return e.Conn.Read(p)
}

// authenticate reads the first response and then authenticates, unless the session has expired.
func (e *saslConn) authenticate() (response []byte, err error) {
	if response, err = readPacket(e.Conn); err != nil {
		return nil, err
	}
	const session = 4 + 4 + 4 // offset of the session ID, after the length, version and timeout
	if len(response) < session+8 || binary.BigEndian.Uint64(response[session:]) == 0 {
		return response, nil
	}
	how := "as " + e.dialer.security.Login.User + " with SASL"
	if e.dialer.security.Kerberos != nil {
		how, err = "with Kerberos", e.authenticateKerberos()
	} else {
		err = e.authenticateDigest()
	}
	if err != nil {
		var lost net.Error
		rejected := !errors.As(err, &lost) && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF)
		err = fmt.Errorf("authenticate to ZooKeeper %s: %w", how, err)
		e.dialer.recordError(err, rejected)
	}
	return response, err
}

func (e *saslConn) authenticateDigest() error {
	login := digestMD5{Login: e.dialer.security.Login, service: zooKeeperService, nonce: rand.Text()}
	challenge, err := e.exchange(1, "") // in DIGEST-MD5 the server sends the first challenge
	switch {
	case err != nil:
		return err
	case challenge == "":
		return errors.New("the server does not have SASL enabled: its JAAS file has no Server section")
	}
	response, proof, err := login.respond(challenge)
	if err != nil {
		return err
	}
	switch token, err := e.exchange(2, response); {
	case err != nil:
		return err
	case token != proof:
		return errors.New("the server failed to prove that it knows the password, so its identity cannot be verified")
	}
	return nil
}

// authenticateKerberos authenticates with Kerberos, in which the client sends the first token.
func (e *saslConn) authenticateKerberos() error {
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	session, token, err := e.dialer.security.Kerberos.Authenticate(ctx, e.address)
	for id, done := int32(1), false; err == nil && !done; id++ {
		var response string
		if response, err = e.exchange(id, string(token)); err == nil {
			done, token, err = session.Challenge([]byte(response))
		}
	}
	if errors.Is(err, errAuthFailed) {
		err = errors.New("the server rejected the Kerberos ticket; see the server log for the reason")
	}
	return err
}

var errAuthFailed = errors.New("invalid username or password")

// saslRequest is the opcode of SASL requests. ZooKeeper returns authFailed if it rejects the credentials, or loginRequired if it also requires every
// client to authenticate.
const (
	saslRequest         = 102
	authFailed    int32 = -115
	loginRequired int32 = -124
)

// exchange sends one SASL token and returns the server's token.
func (e *saslConn) exchange(id int32, token string) (string, error) {
	request := binary.BigEndian.AppendUint32(nil, uint32(12+len(token)))
	for _, n := range []int32{id, saslRequest, int32(len(token))} {
		request = binary.BigEndian.AppendUint32(request, uint32(n))
	}
	if _, err := e.Conn.Write(append(request, token...)); err != nil {
		return "", err
	}
	response, err := readPacket(e.Conn)
	if err != nil {
		return "", err
	}
	const status = 4 + 4 + 8 // offset of the error code, after the length, request ID and zxid
	const content = status + 4 + 4
	if len(response) < status+4 || int32(binary.BigEndian.Uint32(response[4:])) != id {
		return "", errors.New("unexpected response to a SASL request")
	}
	switch code := int32(binary.BigEndian.Uint32(response[status:])); {
	case code == authFailed, code == loginRequired:
		return "", errAuthFailed
	case code != 0:
		return "", fmt.Errorf("the server returned error %d", code)
	case len(response) <= content: // empty or missing token
		return "", nil
	}
	return string(response[content:]), nil
}

// maxHandshakePacket limits the size of a server packet before the session is established. A challenge is about 100 bytes.
const maxHandshakePacket = 64 << 10

// readPacket reads one packet from the server, including its length prefix.
func readPacket(from io.Reader) ([]byte, error) {
	head := make([]byte, 4)
	if _, err := io.ReadFull(from, head); err != nil {
		return nil, err
	}
	length := binary.BigEndian.Uint32(head)
	if length > maxHandshakePacket {
		return nil, fmt.Errorf("invalid packet length of %d bytes: the server is not ZooKeeper", length)
	}
	packet := append(head, make([]byte, length)...)
	_, err := io.ReadFull(from, packet[4:])
	return packet, err
}
