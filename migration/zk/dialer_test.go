package zk

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/binary"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	client "github.com/go-zookeeper/zk"

	"kvorum/config"
	"kvorum/config/jaas"
	"kvorum/internal/testkit/testcert"
	"kvorum/internal/testkit/testkdc"
	"kvorum/security/kerberos"
	"kvorum/security/login"
	"kvorum/security/sasl"
)

// fake is a ZooKeeper server that implements only authentication.
type fake struct {
	users    map[string]string // nil if SASL is disabled
	impostor bool              // accepts any credentials, but cannot prove that it knows the password
	tickets  *sasl.GSSAPI      // nil for password authentication
}

// start serves until the test ends.
func (f *fake) start(t *testing.T, listen func() (net.Listener, error)) string {
	t.Helper()
	l, err := listen()
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				defer conn.Close()
				f.serve(conn)
			})
		}
	})
	t.Cleanup(func() { l.Close(); serving.Wait() })
	return l.Addr().String()
}

// packet encodes a length-prefixed packet of numbers followed by a length-prefixed string.
func packet(last string, numbers ...any) []byte {
	out := make([]byte, 4)
	for _, n := range append(numbers, int32(len(last))) {
		out, _ = binary.Append(out, binary.BigEndian, n)
	}
	out = append(out, last...)
	binary.BigEndian.PutUint32(out, uint32(len(out)-4))
	return out
}

func (f *fake) serve(conn net.Conn) {
	if _, err := readPacket(conn); err != nil {
		return
	}
	conn.Write(packet("0123456789abcdef", int32(0), int32(4000), int64(7))) // establishes the session
	for {
		request, err := readPacket(conn)
		if err != nil {
			return
		}
		id, kind := int32(binary.BigEndian.Uint32(request[4:])), binary.BigEndian.Uint32(request[8:])
		if kind != saslRequest {
			conn.Write(packet("", id, int64(0), int32(0)))
			continue
		}
		answer, code := f.login(string(request[16:]))
		conn.Write(packet(answer, id, int64(0), code))
	}
}

const challenge = `realm="zk-sasl-md5",nonce="of the server",charset=utf-8,algorithm=md5-sess`

func (f *fake) login(token string) (answer string, code int32) {
	if f.tickets != nil {
		response, _, err := f.tickets.Next([]byte(token))
		if err != nil {
			return "", authFailed
		}
		return string(response), 0
	}
	switch fields := directives(token); {
	case f.users == nil:
		return "", 0
	case token == "":
		return challenge, 0
	default:
		known := digestMD5{Login: Login{fields["username"], f.users[fields["username"]]}, service: "zookeeper/zk-sasl-md5", nonce: fields["cnonce"]}
		right, proof, err := known.respond(challenge)
		switch {
		case f.impostor:
			return "rspauth=0", 0
		case err != nil || right != token:
			return "", authFailed
		}
		return proof, 0
	}
}

// TestKerberos checks that a client with a valid service ticket authenticates, and that a client with an invalid ticket gets a clear error.
func TestKerberos(t *testing.T) {
	kdc := testkdc.New(t, time.Hour)
	t.Setenv("KAFKA_OPTS", "")
	t.Setenv("KRB5_CONFIG", kdc.Config)
	keytab := kdc.Keytab("zookeeper/127.0.0.1")
	server := func() *fake {
		return &fake{tickets: &sasl.GSSAPI{
			Accept: func(data []byte) ([]byte, *kerberos.Context, error) {
				keys, err := login.KeysOf(keytab, kerberos.Name{Parts: []string{"zookeeper", "127.0.0.1"}, Realm: testkdc.Realm})
				if err != nil {
					return nil, nil, err
				}
				a := kerberos.Acceptor{Keys: keys, Random: rand.Reader}
				return a.Accept(data, time.Now())
			},
			User: func(name kerberos.Name) (string, error) { return name.String(), nil },
		}}
	}
	open := func() error {
		options := map[string]string{"keyTab": kdc.Keytab("kafka"), "principal": "kafka"}
		m, err := login.Kerberos(jaas.Login{Module: config.KerberosModule, Options: options}, "zookeeper")
		if err != nil {
			t.Fatal(err)
		}
		z, err := Open(t.Context(), Config{Connect: server().start(t, plain), Security: Security{Kerberos: m}})
		if err == nil {
			z.Close()
		}
		return err
	}
	if err := open(); err != nil {
		t.Error(err)
	}
	kdc.Keytab("zookeeper/127.0.0.1") // rotates the key without updating the server's keytab
	if err := open(); err == nil || !strings.Contains(err.Error(), "authenticate to ZooKeeper with Kerberos: the server rejected the Kerberos ticket") {
		t.Errorf("ticket for a different key: got %v, want a rejection", err)
	}
}

// plain listens without TLS.
func plain() (net.Listener, error) { return net.Listen("tcp", "127.0.0.1:0") }

// TestLogin checks that the correct password opens a session and that authentication failures are reported immediately.
func TestLogin(t *testing.T) {
	authority, other := testcert.New(t, "authority"), testcert.New(t, "another")
	encrypted := func() (net.Listener, error) {
		pair := authority.Issue(t, pkix.Name{CommonName: "zookeeper"}, time.Hour)
		return tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}})
	}
	trusting := func(a *testcert.Authority) func(string) *tls.Config {
		return func(host string) *tls.Config { return &tls.Config{RootCAs: a.Pool(), ServerName: host} }
	}
	users := map[string]string{"kafka": "s3cret"}
	kafka := Login{"kafka", "s3cret"}
	for _, c := range []struct {
		name     string
		server   fake
		listen   func() (net.Listener, error)
		security Security
		want     string // expected error substring, or "" for success
	}{
		{"correct password", fake{users: users}, plain, Security{Login: kafka}, ""},
		{"correct password with TLS", fake{users: users}, encrypted, Security{Login: kafka, TLS: trusting(authority)}, ""},
		{"TLS only", fake{users: users}, encrypted, Security{TLS: trusting(authority)}, ""},
		{"wrong password", fake{users: users}, plain, Security{Login: Login{"kafka", "s3cret2"}}, "as kafka with SASL: invalid username or password"},
		{"unknown user", fake{users: users}, plain, Security{Login: Login{"other", "s3cret"}}, "as other with SASL: invalid username or password"},
		{"SASL disabled", fake{}, plain, Security{Login: kafka}, "the server does not have SASL enabled"},
		{"impostor server", fake{users: users, impostor: true}, plain, Security{Login: kafka}, "failed to prove that it knows the password"},
	} {
		t.Run(c.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			z, err := Open(ctx, Config{Connect: c.server.start(t, c.listen), Security: c.security})
			if c.want == "" {
				if err != nil {
					t.Fatal(err)
				}
				z.Close()
				return
			}
			if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "s3cret") {
				t.Errorf("got error %v, want %s", err, c.want)
			}
			if ctx.Err() != nil {
				t.Error("the error was reported only after the timeout")
			}
		})
	}
	d := dialer{security: Security{TLS: trusting(other)}}
	_, err := d.dial("tcp", (&fake{}).start(t, encrypted), time.Minute)
	if rejected, why := d.lastError(); err == nil || why != err || rejected || !strings.Contains(err.Error(), "unknown authority") {
		t.Errorf("server with an untrusted CA: got %v, recorded %v", err, why)
	}
}

// TestNoZooKeeper checks that a response from another kind of server is not parsed as a ZooKeeper packet.
func TestNoZooKeeper(t *testing.T) {
	for data, want := range map[string]string{"HTTP/1.1 400 Bad Request\r\n": "the server is not ZooKeeper", "\x00\x00": "EOF"} {
		if _, err := readPacket(strings.NewReader(data)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", data, err)
		}
	}
}

// TestHosts checks that every server is tried before the library backs off, and that a successful connection starts a new round.
func TestHosts(t *testing.T) {
	h := new(hosts)
	if err := h.Init([]string{"a:1", "b:1", "c:1"}); err != nil || h.Len() != 3 {
		t.Fatal(err, h.Len())
	}
	got := ""
	for i := range 9 {
		server, again := h.Next()
		got += fmt.Sprintf("%s %t ", server, again)
		if i == 4 {
			h.Connected()
		}
	}
	if want := "a:1 false b:1 false c:1 false a:1 true b:1 false c:1 false a:1 false b:1 true c:1 false "; got != want {
		t.Errorf("got servers\n%s, want\n%s", got, want)
	}
}

// TestACLs checks that the ACLs match the defaults of Apache Kafka brokers (ZkData.defaultAcls).
func TestACLs(t *testing.T) {
	mine, all, readable := client.AuthACL(client.PermAll), client.WorldACL(client.PermAll), client.WorldACL(client.PermRead)
	for path, want := range map[string][]client.ACL{
		"/config/users": mine, "/config/users/alice/clients/app": mine, "/config/brokers/<default>": mine, "/delegation_token/tokens/x": mine,
		"/controller": append(mine, readable...), "/config/topics/t": append(mine, readable...), "/kafka-acl/Topic/t": append(mine, readable...),
		"/config/changes/config_change_": append(mine, readable...), "/delegation_token/token_changes": append(mine, readable...),
	} {
		if got := (&Client{setACL: true}).acl(path); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: got %v, want %v", path, got, want)
		}
		if got := (&Client{}).acl(path); fmt.Sprint(got) != fmt.Sprint(all) {
			t.Errorf("%s: got %v without zookeeper.set.acl", path, got)
		}
	}
}
