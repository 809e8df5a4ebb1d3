package kerberos

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

const realm = "TEST.REALM"

// gokrb5Peer uses gokrb5 as the KDC and as the client "orders", which has a ticket for the service.
type gokrb5Peer struct {
	*testing.T
	keytab  *keytab.Keytab
	ticket  messages.Ticket
	session types.EncryptionKey
}

func newGokrb5Peer(t *testing.T, etype EType, life time.Duration) *gokrb5Peer {
	t.Helper()
	o := &gokrb5Peer{T: t, keytab: keytab.New()}
	now := time.Now().UTC()
	for _, service := range []string{"kafka/broker1", "kafka/broker2"} {
		o.must(o.keytab.AddEntry(service, realm, "secret of "+service, now, 3, int32(etype)))
	}
	var err error
	o.ticket, o.session, err = messages.NewTicket(types.NewPrincipalName(1, "orders"), realm, types.NewPrincipalName(3, "kafka/broker1"), realm,
		types.NewKrbFlags(), o.keytab, int32(etype), 3, now, now, now.Add(life), now.Add(life))
	o.must(err)
	return o
}

func (o *gokrb5Peer) must(err error) {
	o.Helper()
	if err != nil {
		o.Fatal(err)
	}
}

// keys returns the keys of a service after a round trip through the keytab format.
func (o *gokrb5Peer) keys(service string) Keytab {
	o.Helper()
	file, err := o.keytab.Marshal()
	o.must(err)
	all, err := ParseKeytab(file)
	o.must(err)
	own, err := all.Of(Name{strings.Split(service, "/"), realm})
	o.must(err)
	return own
}

// acceptor returns an Acceptor for service that has no replay cache.
func (o *gokrb5Peer) acceptor(service string) *Acceptor {
	return &Acceptor{Keys: o.keys(service), First: func(Name, []byte) bool { return true }, Random: rand.Reader}
}

// login returns the client's initial token.
func (o *gokrb5Peer) login(flags uint32, change func(*types.Authenticator)) []byte {
	o.Helper()
	proof, err := types.NewAuthenticator(realm, types.NewPrincipalName(1, "orders"))
	o.must(err)
	sum := make([]byte, 24)
	sum[0] = 16
	binary.LittleEndian.PutUint32(sum[20:], flags)
	proof.Cksum = types.Checksum{CksumType: gssChecksum, Checksum: sum}
	if change != nil {
		change(&proof)
	}
	request, err := messages.NewAPReq(o.ticket, o.session, proof)
	o.must(err)
	text, err := request.Marshal()
	o.must(err)
	return framed(apReqTokenID, text)
}

// exchangeWrapTokens checks that each side can verify a token signed by the other.
func (o *gokrb5Peer) exchangeWrapTokens(c *Context, key types.EncryptionKey, flags byte) {
	o.Helper()
	var payload gssapi.WrapToken
	o.must(payload.Unmarshal(c.Sign([]byte("offer")), true))
	if ok, err := payload.Verify(key, keyusage.GSSAPI_ACCEPTOR_SEAL); !ok || string(payload.Payload) != "offer" {
		o.Errorf("service token: got %q, %v", payload.Payload, err)
	}
	response := gssapi.WrapToken{Flags: flags, EC: uint16(c.key.checksumSize()), Payload: []byte("choice")}
	o.must(response.SetCheckSum(key, keyusage.GSSAPI_INITIATOR_SEAL))
	token, err := response.Marshal()
	o.must(err)
	if text, err := c.Check(token); err != nil || string(text) != "choice" {
		o.Errorf("client token: got %q, %v", text, err)
	}
	rotated := append(bytes.Clone(token[:gssapi.HdrLen]), token[len(token)-5:]...)
	rotated = append(rotated, token[gssapi.HdrLen:len(token)-5]...)
	binary.BigEndian.PutUint16(rotated[6:], 5)
	if text, err := c.Check(rotated); err != nil || string(text) != "choice" {
		o.Errorf("rotated client token: got %q, %v", text, err)
	}
	token[gssapi.HdrLen] ^= 1
	if _, err := c.Check(token); err == nil {
		o.Error("a modified token was accepted")
	}
}

// TestAccept authenticates gokrb5 clients with each encryption type and exchanges signed tokens. The tokens use the session key, or the acceptor
// subkey after mutual authentication.
func TestAccept(t *testing.T) {
	for _, etype := range []EType{17, 18, 19} { // gokrb5 generates keys that are too short for type 20
		o := newGokrb5Peer(t, etype, time.Hour)
		response, c, err := o.acceptor("kafka/broker1").Accept(o.login(48, nil), time.Now())
		if err != nil || response != nil || c.Client.String() != "orders@"+realm {
			t.Fatalf("%s: %x, %+v, %v", etype, response, c, err)
		}
		o.exchangeWrapTokens(c, o.session, 0)

		response, c, err = o.acceptor("kafka/broker1").Accept(o.login(48|flagMutual, nil), time.Now())
		o.must(err)
		inside, ok := unframed(apRepTokenID, response)
		if !ok {
			t.Fatalf("%s: response %x is not an AP-REP", etype, response)
		}
		var reply messages.APRep
		o.must(reply.Unmarshal(inside))
		text, err := crypto.DecryptEncPart(reply.EncPart, o.session, keyusage.AP_REP_ENCPART)
		o.must(err)
		var content messages.EncAPRepPart
		o.must(content.Unmarshal(text))
		o.exchangeWrapTokens(c, content.Subkey, flagAcceptorSubkey)
	}
}

// TestOpen authenticates this package's own client.
func TestOpen(t *testing.T) {
	o := newGokrb5Peer(t, 18, time.Hour)
	text, err := o.ticket.Marshal()
	o.must(err)
	session, err := NewKey(EType(o.session.KeyType), o.session.KeyValue)
	o.must(err)
	mine := &Ticket{Client: Name{[]string{"orders"}, realm}, Service: Name{[]string{"kafka", "broker1"}, realm}, key: session, text: text}
	token, opening := mine.Open(time.Now(), rand.Reader)
	response, service, err := o.acceptor("kafka/broker1").Accept(token, time.Now())
	o.must(err)
	client, err := opening.Confirm(response)
	o.must(err)
	for _, sides := range [][2]*Context{{client, service}, {service, client}} {
		if payload, err := sides[1].Check(sides[0].Sign([]byte("word"))); err != nil || string(payload) != "word" {
			t.Errorf("got payload %q, %v", payload, err)
		}
	}
	if _, err := client.Check(client.Sign([]byte("word"))); err == nil {
		t.Error("the client accepted its own token as the service's")
	}
	_, later := mine.Open(time.Now().Add(time.Second), rand.Reader)
	if _, err := later.Confirm(response); err == nil || !strings.Contains(err.Error(), "server failed to authenticate as kafka/broker1@TEST.REALM") {
		t.Errorf("AP-REP for a different request: got %v", err)
	}
	if _, err := opening.Confirm([]byte("hello")); err == nil {
		t.Error("garbage was accepted as an AP-REP")
	}
}

// TestAcceptRejects checks the error for each kind of invalid token.
func TestAcceptRejects(t *testing.T) {
	o, over := newGokrb5Peer(t, 18, time.Hour), newGokrb5Peer(t, 18, -10*time.Minute)
	of := func(change func(*types.Authenticator)) []byte { return o.login(48, change) }
	for _, c := range []struct {
		name, service string
		token         []byte
		want          string
	}{
		{"another service", "kafka/broker2", of(nil), `the client's ticket is for "kafka/broker1@TEST.REALM" with key version 3 ` +
			"(aes256-cts-hmac-sha1-96), but the keytab has kafka/broker2@TEST.REALM (version 3, aes256-cts-hmac-sha1-96): the service principal must match"},
		{"an expired ticket", "kafka/broker1", over.login(48, nil), "the ticket of orders@TEST.REALM expired on 20"},
		{"another client's ticket", "kafka/broker1", of(func(a *types.Authenticator) { a.CName = types.NewPrincipalName(1, "admin") }),
			"the authenticator names another principal"},
		{"another realm", "kafka/broker1", of(func(a *types.Authenticator) { a.CRealm = "OTHER" }), "the authenticator names another principal"},
		{"clock skew", "kafka/broker1", of(func(a *types.Authenticator) { a.CTime = a.CTime.Add(-time.Hour) }),
			"clock skew between this machine and orders@TEST.REALM is 1h"},
		{"no GSS-API checksum", "kafka/broker1", of(func(a *types.Authenticator) { a.Cksum = types.Checksum{} }), "has no GSS-API context flags"},
		{"not Kerberos", "kafka/broker1", []byte("GET / HTTP/1.1"), "is not a Kerberos AP-REQ"},
		{"nothing", "kafka/broker1", nil, "is not a Kerberos AP-REQ"},
	} {
		if _, _, err := o.acceptor(c.service).Accept(c.token, time.Now()); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got error %v, want it to contain %q", c.name, err, c.want)
		}
	}
	once := o.acceptor("kafka/broker1")
	once.First = func(Name, []byte) bool { return false }
	if _, _, err := once.Accept(of(nil), time.Now()); err == nil || !strings.Contains(err.Error(), "replay detected") {
		t.Errorf("replayed authenticator: got %v", err)
	}
}

func FuzzAccept(f *testing.F) {
	key, err := NewKey(18, make([]byte, 32))
	if err != nil {
		f.Fatal(err)
	}
	given := messages.Ticket{TktVNO: 5, Realm: realm, SName: types.NewPrincipalName(3, "b"), EncPart: key.seal(keyusage.KDC_REP_TICKET, []byte("x"), rand.Reader)}
	mine := &Ticket{Client: Name{[]string{"a"}, realm}, key: key, text: must(given.Marshal())}
	token, _ := mine.Open(time.Now(), rand.Reader)
	f.Add(token)
	a := &Acceptor{Keys: Keytab{{EType: 18, Key: key}}, First: func(Name, []byte) bool { return true }, Random: rand.Reader}
	f.Fuzz(func(t *testing.T, token []byte) {
		if _, _, err := a.Accept(token, time.Now()); err == nil {
			t.Error("an invalid token was accepted")
		}
	})
}
