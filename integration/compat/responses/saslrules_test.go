//go:build processes

package responses

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	password "github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/protocol"
)

// TestSASLRules checks which authentication attempts succeed and which errors the others get. It also checks which principals may obtain delegation
// tokens, and for which owners.
func TestSASLRules(t *testing.T) {
	const login = "listener.name.login."
	scenario{
		properties: map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:root",
			"allow.everyone.if.no.acl.found": "true", // the node's own connections are unauthenticated
			"sasl.enabled.mechanisms":        "PLAIN,SCRAM-SHA-256", "connection.failed.authentication.delay.ms": "0",
			login + "plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required user_root="secret" ` +
				`user_alice="secret" user_bob="secret" user_mallory="secret";`,
			login + "scram-sha-256.sasl.jaas.config":  "org.apache.kafka.common.security.scram.ScramLoginModule required;",
			login + "plain.connections.max.reauth.ms": "3600000",
			"delegation.token.secret.key":             "secret",
		},
		directories: 1, logins: true, run: (*recorder).saslRules, golden: "testdata/apache-4.3.1-logins.txt", differences: saslDifferences,
	}.compare(t)
}

// saslDifferences lists the known differences for TestSASLRules.
var saslDifferences = map[string]string{
	"a word before the handshake":               "Apache Kafka closes the connection instead of returning an error",
	"a request in the middle":                   "Apache Kafka returns an error before it closes the connection",
	"a request in the middle of a second login": "Apache Kafka returns an error before it closes the connection",
	"ApiVersions twice":                         "kvorum lets an unauthenticated client repeat ApiVersions",
	"a second login by another mechanism":       "Apache Kafka closes the connection instead of returning an error",
	"a second login by a mechanism that is off": "Apache Kafka closes the connection instead of returning an error",
	"a token for a group":                       "a client that authenticated with the token would act as the user with the group's name",
}

func (a *recorder) saslRules() {
	a.handshakes()
	a.passwords()
	a.reauthentication()
	a.tokens()
}

func saslHandshake(version int16, mechanism string) kmsg.Request {
	return &kmsg.SASLHandshakeRequest{Version: version, Mechanism: mechanism}
}

func saslAuthenticate(version int16, payload string) kmsg.Request {
	return &kmsg.SASLAuthenticateRequest{Version: version, SASLAuthBytes: []byte(payload)}
}

func versions() kmsg.Request {
	return &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "answers", ClientSoftwareVersion: "1"}
}

// describeCluster returns a request that requires authentication.
func describeCluster() kmsg.Request { return &kmsg.DescribeClusterRequest{Version: 0} }

func (a *recorder) handshakes() {
	a.exchange("a mechanism that is off", saslHandshake(1, "SCRAM-SHA-512"), versions())
	a.exchange("a mechanism that is off, without headers", saslHandshake(0, "SCRAM-SHA-512"), versions())
	a.exchange("a word before the handshake", saslAuthenticate(2, "\x00alice\x00secret"), versions())
	a.exchange("a request instead of a login", describeCluster())
	a.exchange("a request in the middle", saslHandshake(1, "PLAIN"), describeCluster())
	a.exchange("two handshakes", saslHandshake(1, "PLAIN"), saslHandshake(1, "PLAIN"))
	a.exchange("ApiVersions first", versions(), saslHandshake(1, "PLAIN"), saslAuthenticate(2, "\x00alice\x00secret"), describeCluster())
	a.exchange("ApiVersions twice", versions(), versions())
	a.exchange("ApiVersions in the middle", saslHandshake(1, "PLAIN"), versions())
}

func (a *recorder) passwords() {
	for _, c := range [][2]string{
		{"all that it takes", "\x00alice\x00secret"}, {"one's own id", "alice\x00alice\x00secret"}, {"somebody else's id", "bob\x00alice\x00secret"},
		{"another password", "\x00alice\x00other"}, {"an unknown name", "\x00nobody\x00secret"}, {"no name", "\x00\x00secret"},
		{"no password", "\x00alice\x00"}, {"two parts", "alice\x00secret"}, {"five parts", "\x00alice\x00secret\x00\x00"}, {"nothing", ""},
	} {
		a.exchange("PLAIN with "+c[0], saslHandshake(1, "PLAIN"), saslAuthenticate(2, c[1]), describeCluster())
		a.exchange("PLAIN with "+c[0]+", without headers", saslHandshake(0, "PLAIN"), c[1], describeCluster())
	}
	for version := range int16(2) {
		a.exchange(fmt.Sprintf("PLAIN by version %d", version), saslHandshake(1, "PLAIN"), saslAuthenticate(version, "\x00alice\x00secret"), describeCluster())
	}
}

// reauthentication covers clients that authenticate again on the same connection. A PLAIN session lasts one hour, and a SCRAM session lasts as long
// as the connection.
func (a *recorder) reauthentication() {
	salt := []byte("salt")
	salted, err := pbkdf2.Key(sha256.New, "secret", salt, 4096, sha256.Size)
	if err != nil {
		a.Fatal(err)
	}
	added := a.request(0, func() kmsg.Request {
		return &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			{Name: "carol", Mechanism: 1, Iterations: 4096, Salt: salt, SaltedPassword: salted}}}
	}).(*kmsg.AlterUserSCRAMCredentialsResponse)
	if added.Results[0].ErrorCode != 0 {
		a.Fatalf("%+v", added)
	}
	alice, bob := password.Auth{User: "alice", Pass: "secret"}.AsMechanism(), password.Auth{User: "bob", Pass: "secret"}.AsMechanism()
	a.exchange("a second login", alice, alice, describeCluster())
	a.exchange("a second authentication as another user", alice, bob)
	a.exchange("a second login with a wrong password", alice, password.Auth{User: "alice", Pass: "other"}.AsMechanism())
	a.exchange("a second login by another mechanism", alice, saslHandshake(1, "SCRAM-SHA-256"), saslAuthenticate(2, "n,,n=alice,r=x"))
	a.exchange("a second login by a mechanism that is off", alice, saslHandshake(1, "SCRAM-SHA-512"))
	a.exchange("a request in the middle of a second login", alice, saslHandshake(1, "PLAIN"), describeCluster())
	carol := scram.Auth{User: "carol", Pass: "secret"}.AsSha256Mechanism()
	a.waitForAuth(carol)
	a.exchange("a second login for which there is no need", carol, saslHandshake(1, "SCRAM-SHA-256"), saslAuthenticate(2, ""), describeCluster())
	for _, payload := range []string{"n=carol,r=x", "y,,n=carol,r=x", "p=tls-unique,,n=carol,r=x", "n,a=bob,n=carol,r=x", "n,,n=carol", "n,,n=no=body,r=x", ""} {
		a.exchange("SCRAM with "+payload, saslHandshake(1, "SCRAM-SHA-256"), saslAuthenticate(2, payload), versions())
	}
	a.exchange("another password by SCRAM", scram.Auth{User: "carol", Pass: "other"}.AsSha256Mechanism())
}

// connClosed is recorded in place of a response if the broker closes the connection.
const connClosed = "connection closed"

// exchange sends the given items on a new connection to the SASL listener and records each response. An item is a request, a raw SASL token (a
// string), or a sasl.Mechanism to authenticate with.
func (a *recorder) exchange(name string, all ...any) {
	a.Helper()
	if a.seen[name] {
		a.Fatalf("duplicate exchange name %q", name)
	}
	a.seen[name] = true
	address := a.address
	defer func() { a.as(""); a.address = address }()
	a.as("")
	a.address = a.login
	var lines []string
	for _, item := range all {
		what, response := a.sendItem(item)
		lines = append(lines, what+": "+response)
		if response == connClosed {
			break
		}
	}
	a.note(name, lines)
}

// sendItem sends one item of an exchange, and returns descriptions of the item and of the response.
func (a *recorder) sendItem(item any) (what, response string) {
	a.Helper()
	switch m := item.(type) {
	case kmsg.Request:
		what = fmt.Sprintf("%s v%d", kmsg.NameForKey(m.Key()), m.GetVersion())
		resp, err := a.send(m.GetVersion(), m)
		if err != nil {
			return what, connClosed
		}
		return what, summarize(resp)
	case string:
		return "a bare token", a.sendRawToken(m)
	case sasl.Mechanism:
		return "a login by " + m.Name(), a.authenticate(m)
	}
	a.Fatalf("unsupported item type %T", item)
	return "", ""
}

// sendRawToken sends a SASL token without a request header.
func (a *recorder) sendRawToken(payload string) string {
	frame := append([]byte{byte(len(payload) >> 24), byte(len(payload) >> 16), byte(len(payload) >> 8), byte(len(payload))}, payload...)
	_, err := a.conn.Write(frame)
	var response []byte
	if err == nil {
		response, err = protocol.ReadFrame(a.conn, math.MaxInt32, nil)
	}
	if err != nil {
		return connClosed
	}
	return fmt.Sprintf("%d bytes", len(response))
}

// authenticate runs a full SASL exchange and returns a summary of the last response.
func (a *recorder) authenticate(m sasl.Mechanism) string {
	a.Helper()
	if handshake := a.request(1, func() kmsg.Request { return saslHandshake(1, m.Name()) }).(*kmsg.SASLHandshakeResponse); handshake.ErrorCode != 0 {
		return summarize(handshake)
	}
	session, payload, err := m.Authenticate(context.Background(), "")
	for err == nil {
		resp := a.request(2, func() kmsg.Request { return saslAuthenticate(2, string(payload)) }).(*kmsg.SASLAuthenticateResponse)
		done := resp.ErrorCode != 0
		if !done {
			done, payload, err = session.Challenge(resp.SASLAuthBytes)
		}
		if done {
			return summarize(resp)
		}
	}
	a.Fatal(err)
	return ""
}

// waitForAuth waits until authentication with m succeeds. An Apache Kafka broker learns of new users and tokens after a short delay.
func (a *recorder) waitForAuth(m sasl.Mechanism) {
	a.Helper()
	address := a.address
	defer func() { a.as(""); a.address = address }()
	for deadline := time.Now().Add(timeout); ; time.Sleep(20 * time.Millisecond) {
		a.as("")
		a.address = a.login
		response := a.authenticate(m)
		if strings.HasPrefix(response, "error 0") {
			return
		}
		if time.Now().After(deadline) {
			a.Fatalf("timed out waiting for %s authentication to succeed: %s", m.Name(), response)
		}
	}
}

// summarize formats a response without the values that vary from run to run.
func summarize(resp kmsg.Response) string {
	switch r := resp.(type) {
	case *kmsg.SASLHandshakeResponse:
		return fmt.Sprintf("error %d, mechanisms %q", r.ErrorCode, slices.Sorted(slices.Values(r.SupportedMechanisms)))
	case *kmsg.SASLAuthenticateResponse:
		text := "none"
		if r.ErrorMessage != nil {
			text = *r.ErrorMessage
		}
		return fmt.Sprintf("error %d, text %q, a word %t, for %s", r.ErrorCode, text, len(r.SASLAuthBytes) > 0, hours(r.SessionLifetimeMillis))
	case *kmsg.ApiVersionsResponse:
		return fmt.Sprintf("error %d", r.ErrorCode)
	case *kmsg.DescribeClusterResponse:
		return fmt.Sprintf("error %d", r.ErrorCode)
	}
	return summarizeTokenResponse(resp)
}

// hours rounds a duration up to whole hours, which hides the time that has elapsed during the test.
func hours(ms int64) string { return fmt.Sprintf("%d h", (ms+3_599_999)/3_600_000) }

// tokenMechanism returns a SASL mechanism that authenticates with a delegation token.
func tokenMechanism(id string, password []byte) sasl.Mechanism {
	return scram.Auth{User: id, Pass: base64.StdEncoding.EncodeToString(password), IsToken: true}.AsSha256Mechanism()
}
