// Package testkdc provides a loopback Kerberos KDC for tests. It is built on a different Kerberos implementation from the one under test, and issues
// tickets to every principal whose key it has generated.
package testkdc

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/iana/patype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
	"golang.org/x/crypto/cryptobyte"
	"golang.org/x/crypto/cryptobyte/asn1"
)

// Realm is the realm of the KDC.
const Realm = "TEST.REALM"

// aes256 is the encryption type of all keys.
const aes256 = 18

// KDC is a Kerberos key distribution center for tests.
type KDC struct {
	// Config is the path of a krb5.conf that points to the KDC.
	Config string
	// Stop stops the KDC before the test ends.
	Stop func()

	t        testing.TB
	dir      string
	lifetime time.Duration // ticket lifetime

	mu       sync.Mutex
	keys     *keytab.Keytab
	versions map[string]uint8
	issued   int
	hung     chan struct{} // nil until Hang is called
}

// New starts a KDC that issues tickets with the given lifetime. It stops when the test ends.
func New(t testing.TB, lifetime time.Duration) *KDC {
	t.Helper()
	k := &KDC{t: t, dir: t.TempDir(), lifetime: lifetime, keys: keytab.New(), versions: map[string]uint8{}}
	k.Keytab("krbtgt/" + Realm)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() { k.serve(conn) })
		}
	})
	k.Stop = func() { l.Close(); running.Wait() }
	t.Cleanup(k.Stop)
	k.Config = filepath.Join(k.dir, "krb5.conf")
	const text = "[libdefaults]\ndefault_realm = %s\ndns_lookup_kdc = false\n[realms]\n%s = {\nkdc = %s\n}\n"
	k.write(k.Config, fmt.Appendf(nil, text, Realm, Realm, l.Addr()))
	return k
}

func (k *KDC) write(path string, text []byte) {
	k.t.Helper()
	if err := os.WriteFile(path, text, 0o600); err != nil {
		k.t.Fatal(err)
	}
}

// Keytab generates a new key for a principal and returns the path of a keytab that contains it.
func (k *KDC) Keytab(principal string) string {
	k.t.Helper()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.versions[principal]++
	file, version, secret, now := keytab.New(), k.versions[principal], rand.Text(), time.Now()
	for _, into := range []*keytab.Keytab{k.keys, file} {
		if err := into.AddEntry(principal, Realm, secret, now, version, aes256); err != nil {
			k.t.Fatal(err)
		}
	}
	text, err := file.Marshal()
	if err != nil {
		k.t.Fatal(err)
	}
	path := filepath.Join(k.dir, fmt.Sprintf("%x-%d.keytab", principal, version))
	k.write(path, text)
	return path
}

// Issued returns the number of tickets issued.
func (k *KDC) Issued() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.issued
}

// Hang makes the KDC stop responding. The returned channel receives a value for each request that arrives.
func (k *KDC) Hang() (requests <-chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.hung = make(chan struct{}, 10)
	return k.hung
}

func (k *KDC) hangs() chan<- struct{} {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.hung
}

// serve handles one request.
func (k *KDC) serve(conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute)) // a client that hangs fails its own test
	head := make([]byte, 4)
	if _, err := io.ReadFull(conn, head); err != nil {
		return
	}
	request := make([]byte, binary.BigEndian.Uint32(head))
	if _, err := io.ReadFull(conn, request); err != nil {
		return
	}
	if requests := k.hangs(); requests != nil {
		requests <- struct{}{}
		_, _ = conn.Read(head) // until the client gives up
		return
	}
	response, err := k.respond(request)
	if krbErr := (messages.KRBError{}); errors.As(err, &krbErr) {
		response, err = krbErr.Marshal()
	}
	if err != nil {
		k.t.Errorf("the KDC cannot respond: %v", err)
		return
	}
	_, _ = conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(response))), response...)) // the client may have disconnected
}

func reject(code int32) error {
	return messages.NewKRBError(types.NewPrincipalName(2, "krbtgt/"+Realm), Realm, code, "rejected by the test KDC")
}

func (k *KDC) respond(request []byte) ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	var first messages.ASReq
	if first.Unmarshal(request) == nil {
		key, err := k.preauthenticate(&first)
		if err != nil {
			return nil, err
		}
		fields, err := k.grant(first.ReqBody.CName, &first.ReqBody, key, keyusage.AS_REP_ENCPART)
		fields.MsgType = msgtype.KRB_AS_REP
		reply := messages.ASRep{KDCRepFields: fields}
		return marshal(&reply, err)
	}
	var next messages.TGSReq
	if err := next.Unmarshal(request); err != nil {
		return nil, err
	}
	client, session, err := k.verifyTicket(&next, request)
	if err != nil {
		return nil, err
	}
	fields, err := k.grant(client, &next.ReqBody, session, keyusage.TGS_REP_ENCPART_SESSION_KEY)
	fields.MsgType = msgtype.KRB_TGS_REP
	reply := messages.TGSRep{KDCRepFields: fields}
	return marshal(&reply, err)
}

func marshal(reply interface{ Marshal() ([]byte, error) }, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return reply.Marshal()
}

// preauthenticate verifies that the client has its key, and returns the key.
func (k *KDC) preauthenticate(q *messages.ASReq) (types.EncryptionKey, error) {
	key, _, err := k.keys.GetEncryptionKey(q.ReqBody.CName, Realm, 0, aes256)
	if err != nil {
		return key, reject(errorcode.KDC_ERR_C_PRINCIPAL_UNKNOWN)
	}
	for _, padata := range q.PAData {
		var stamp types.EncryptedData
		if padata.PADataType != patype.PA_ENC_TIMESTAMP || stamp.Unmarshal(padata.PADataValue) != nil {
			continue
		}
		if _, err := crypto.DecryptEncPart(stamp, key, keyusage.AS_REQ_PA_ENC_TIMESTAMP); err == nil {
			return key, nil
		}
	}
	return key, reject(errorcode.KDC_ERR_PREAUTH_FAILED)
}

// verifyTicket verifies the ticket in a TGS request, and returns the ticket's client and session key.
func (k *KDC) verifyTicket(q *messages.TGSReq, request []byte) (client types.PrincipalName, session types.EncryptionKey, err error) {
	var by messages.APReq
	if err = by.Unmarshal(q.PAData[0].PADataValue); err == nil {
		err = by.Ticket.DecryptEncPart(k.keys, nil)
	}
	if err != nil {
		return client, session, err
	}
	client, session = by.Ticket.DecryptedEncPart.CName, by.Ticket.DecryptedEncPart.Key
	if err = by.DecryptAuthenticator(session); err != nil {
		return client, session, err
	}
	etype, err := crypto.GetEtype(session.KeyType)
	if err == nil && !etype.VerifyChecksum(session.KeyValue, body(request), by.Authenticator.Cksum.Checksum,
		keyusage.TGS_REQ_PA_TGS_REQ_AP_REQ_AUTHENTICATOR_CHKSUM) {
		err = reject(errorcode.KRB_AP_ERR_MODIFIED)
	}
	return client, session, err
}

// body returns the part of a request that its checksum covers.
func body(request []byte) []byte {
	field := func(n uint8) asn1.Tag { return asn1.Tag(n).ContextSpecific().Constructed() }
	var message, fields, body cryptobyte.String
	s := cryptobyte.String(request)
	if !s.ReadASN1(&message, asn1.Tag(0x60|msgtype.KRB_TGS_REQ)) || !message.ReadASN1(&fields, asn1.SEQUENCE) || !fields.SkipASN1(field(1)) ||
		!fields.SkipASN1(field(2)) || !fields.SkipASN1(field(3)) || !fields.ReadASN1(&body, field(4)) {
		return nil
	}
	return body
}

// grant creates a ticket and the part of the reply that is encrypted for the client.
func (k *KDC) grant(client types.PrincipalName, q *messages.KDCReqBody, key types.EncryptionKey, usage uint32) (
	out messages.KDCRepFields, err error) {
	now := time.Now().UTC()
	ends := now.Add(k.lifetime)
	version := int(k.versions[q.SName.PrincipalNameString()])
	ticket, session, err := messages.NewTicket(client, Realm, q.SName, Realm, types.NewKrbFlags(), k.keys, aes256, version, now, now, ends, ends)
	if err != nil {
		return out, reject(errorcode.KDC_ERR_S_PRINCIPAL_UNKNOWN)
	}
	secret := messages.EncKDCRepPart{
		Key: session, LastReqs: []messages.LastReq{{LRValue: now}}, Nonce: q.Nonce, Flags: types.NewKrbFlags(), AuthTime: now, EndTime: ends,
		SRealm: Realm, SName: q.SName,
	}
	text, err := secret.Marshal()
	if err != nil {
		return out, err
	}
	sealed, err := crypto.GetEncryptedData(text, key, usage, 0)
	k.issued++
	return messages.KDCRepFields{PVNO: 5, CRealm: Realm, CName: client, Ticket: ticket, EncPart: sealed}, err
}
