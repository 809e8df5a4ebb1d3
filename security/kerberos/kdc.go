package kerberos

import (
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/crypto/cryptobyte"
)

// KDCRequest is a request to a KDC, together with the state needed to decrypt the reply.
type KDCRequest struct {
	// Text is the encoded request, which the caller sends to a KDC of Realm.
	Text  []byte
	Realm string

	kind  uint8 // message type of the request; the reply's is one higher
	nonce int64
	key   Key // decrypts the reply
	usage usage
}

// These are the message types of AS-REQ, which requests a TGT, and TGS-REQ, which uses a TGT to request another ticket.
const (
	asReq  = 10
	tgsReq = 12
)

// These are the pre-authentication data types PA-ENC-TIMESTAMP and PA-TGS-REQ.
const (
	paEncTimestamp = 2
	paTGSReq       = 1
)

// RequestTGT returns an AS-REQ for the client's TGT. k is the client's long-term key.
func (k Key) RequestTGT(client Name, now time.Time, random io.Reader) *KDCRequest {
	q := &KDCRequest{Realm: client.Realm, kind: asReq, nonce: randomNumber(random), key: k, usage: usageASRep}
	stamp := encode(putRecord(at(0, putTime(now)), at(1, putNumber(micros(now)))))
	body := q.body(0, at(1, putParts(1, client)), TGSName(client.Realm), k.etype)
	q.write(paEncTimestamp, encode(putSealed(k, usageTimestamp, stamp, random)), body)
	return q
}

// TGSName returns the name of the ticket-granting service of a realm, which KDCs of other realms also use for it.
func TGSName(realm string) []string { return []string{"krbtgt", realm} }

// TGTRealm returns the realm for which t is a TGT, or "" if t is a service ticket.
func (t *Ticket) TGTRealm() string {
	if of := t.Service.Parts; len(of) == 2 && of[0] == "krbtgt" {
		return of[1]
	}
	return ""
}

// RequestTicket returns a TGS-REQ that uses the TGT t to request a ticket for service. If the service is in another realm, the reply may be a referral TGT for
// that realm.
func (t *Ticket) RequestTicket(service []string, now time.Time, random io.Reader) *KDCRequest {
	const canonicalize = 1 << (31 - 15)
	q := &KDCRequest{Realm: t.TGTRealm(), kind: tgsReq, nonce: randomNumber(random), key: t.key, usage: usageTGSRep}
	body := q.body(canonicalize, nil, service, etypes...)
	sum := t.key.sign(usageTGSReqChecksum, toSign, body)
	q.write(paTGSReq, t.apReq(usageTGSReqAuthenticator, 0, suites[t.key.etype].sumType, sum, now, random), body)
	return q
}

// body encodes a KDC-REQ-BODY that accepts the given encryption types for the session key. The end time 1970 requests the longest lifetime that the
// KDC allows.
func (q *KDCRequest) body(options uint32, client writer, service []string, by ...EType) []byte {
	kinds := make([]writer, len(by))
	for i, e := range by {
		kinds[i] = putNumber(int64(e))
	}
	kind := int64(3)
	if service[0] == "krbtgt" {
		kind = 2
	}
	return encode(putRecord(at(0, putBits(options)), client, at(2, putText(q.Realm)), at(3, putParts(kind, Name{Parts: service})),
		at(5, putTime(time.Unix(0, 0))), at(7, putNumber(q.nonce)), at(8, putRecord(kinds...))))
}

func (q *KDCRequest) write(kind int64, paData, body []byte) {
	q.Text = encode(putMessage(q.kind, at(1, putNumber(5)), at(2, putNumber(int64(q.kind))),
		at(3, putRecord(putRecord(at(1, putNumber(kind)), at(2, putOctets(paData))))), at(4, putRaw(body))))
}

// ParseReply decodes the KDC's reply. If the KDC rejected the request, the error is a *KRBError.
func (q *KDCRequest) ParseReply(response []byte) (*Ticket, error) {
	s := cryptobyte.String(response)
	if err := parseKRBError(s); err != nil {
		return nil, err
	}
	t, secret, kind := &Ticket{}, sealed{}, q.kind+1
	given := func(s *cryptobyte.String) bool { t.text = *s; return true }
	if !message(kind, must(0, exactly(5)), must(1, exactly(int64(kind))), may(2, anything), must(3, generalString(&t.Client.Realm)),
		must(4, parts(&t.Client)), must(5, given), must(6, secret.reader()))(&s) {
		return nil, errors.New("malformed KDC reply")
	}
	text, err := secret.open(q.key, q.usage)
	if err != nil && q.kind == asReq { // the KDC replies to any AS-REQ, but only the correct client key decrypts the reply
		return nil, &KRBError{Code: WrongKey}
	}
	if err != nil {
		return nil, fmt.Errorf("decrypt KDC reply: %w", err)
	}
	if !q.read(t, text) {
		return nil, errors.New("KDC reply is malformed, does not match the request, or has a non-AES session key")
	}
	return t, nil
}

// read parses the decrypted part of a KDC reply and checks its nonce.
func (q *KDCRequest) read(t *Ticket, text []byte) bool {
	s, kind, nonce := cryptobyte.String(text), uint8(25), int64(0)
	if s.PeekASN1Tag(application(26)) { // some KDCs use the TGS-REP tag for both kinds of reply
		kind = 26
	}
	return message(kind, must(0, key(&t.key)), must(1, anything), must(2, number(&nonce)), may(3, anything), must(4, anything),
		must(5, anything), may(6, anything), must(7, kerberosTime(&t.Expires)), may(8, anything), must(9, generalString(&t.Service.Realm)),
		must(10, parts(&t.Service)))(&s) && nonce == q.nonce
}

// KRBError is an error from a KDC or a service (KRB-ERROR).
type KRBError struct {
	Code int32
	Text string // error text from the peer; may be empty
}

// These are the error codes that callers check.
const (
	NoSuchEType = 14
	WrongKey    = 24
)

// errorMessages maps error codes to a description and, if known, a remedy.
var errorMessages = map[int32]string{
	6:           "client not found in the Kerberos database; create the principal or correct its name",
	7:           "service not found in the Kerberos database; create the principal, or connect with the host name in the service's principal",
	NoSuchEType: "KDC has no AES key for the client or the service; set a new password to generate one",
	18:          "client principal is locked",
	23:          "client password has expired; set a new one",
	WrongKey:    "client key does not match the key in the KDC; export a new keytab",
	32:          "ticket has expired",
	37:          "clock skew exceeds five minutes; synchronize both clocks with NTP",
	60:          "generic error on the server; check its log",
	68:          "client belongs to a different realm",
}

// Error implements error.
func (r *KRBError) Error() string {
	text := errorMessages[r.Code]
	if text == "" {
		text = "request rejected"
	}
	text += fmt.Sprintf(" (Kerberos error %d", r.Code)
	if r.Text != "" {
		text += fmt.Sprintf(", %.200q", r.Text)
	}
	return text + ")"
}

// parseKRBError returns the error in s if s is a KRB-ERROR message, and nil otherwise.
func parseKRBError(s cryptobyte.String) error {
	r := &KRBError{}
	if !message(30, must(0, exactly(5)), must(1, exactly(30)), may(2, anything), may(3, anything), must(4, anything), must(5, anything),
		must(6, number(&r.Code)), may(7, anything), may(8, anything), must(9, anything), must(10, anything), may(11, generalString(&r.Text)))(&s) {
		return nil
	}
	return r
}
