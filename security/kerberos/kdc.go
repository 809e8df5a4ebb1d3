package kerberos

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/iana/patype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// KDCRequest is a request to a KDC, together with the state needed to decrypt the reply.
type KDCRequest struct {
	// Text is the encoded request, which the caller sends to a KDC of Realm.
	Text  []byte
	Realm string

	kind  int // message type: an AS-REQ requests a TGT, and a TGS-REQ uses a TGT to request another ticket
	nonce int
	key   Key // decrypts the reply
	usage uint32
}

// RequestTGT returns an AS-REQ for the client's TGT. k is the client's long-term key.
func (k Key) RequestTGT(client Name, now time.Time, random io.Reader) *KDCRequest {
	q := &KDCRequest{Realm: client.Realm, kind: msgtype.KRB_AS_REQ, nonce: int(randomNumber(random)), key: k, usage: keyusage.AS_REP_ENCPART}
	request := messages.ASReq{KDCReqFields: q.fields(flagSet(), TGSName(client.Realm), int32(k.etype))}
	request.ReqBody.CName = types.PrincipalName{NameType: nametype.KRB_NT_PRINCIPAL, NameString: client.Parts}
	stamp := k.seal(keyusage.AS_REQ_PA_ENC_TIMESTAMP, must(asn1.Marshal(types.PAEncTSEnc{PATimestamp: now.UTC(), PAUSec: micros(now)})), random)
	request.PAData = types.PADataSequence{{PADataType: patype.PA_ENC_TIMESTAMP, PADataValue: must(stamp.Marshal())}}
	q.Text = must(request.Marshal())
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
	q := &KDCRequest{Realm: t.TGTRealm(), kind: msgtype.KRB_TGS_REQ, nonce: int(randomNumber(random)), key: t.key, usage: keyusage.TGS_REP_ENCPART_SESSION_KEY}
	request := messages.TGSReq{KDCReqFields: q.fields(flagSet(flags.Canonicalize), service, etypes...)}
	sum := t.key.sign(keyusage.TGS_REQ_PA_TGS_REQ_AP_REQ_AUTHENTICATOR_CHKSUM, must(request.ReqBody.Marshal()))
	proof := t.apReq(keyusage.TGS_REQ_PA_TGS_REQ_AP_REQ_AUTHENTICATOR, flagSet(), sum, now, random)
	request.PAData = types.PADataSequence{{PADataType: patype.PA_TGS_REQ, PADataValue: proof}}
	q.Text = must(request.Marshal())
	return q
}

// fields returns a request that accepts the given encryption types for the session key. The end time 1970 requests the longest lifetime that the KDC
// allows.
func (q *KDCRequest) fields(options asn1.BitString, service []string, accepted ...int32) messages.KDCReqFields {
	name := types.PrincipalName{NameType: nametype.KRB_NT_SRV_HST, NameString: service}
	if service[0] == "krbtgt" {
		name.NameType = nametype.KRB_NT_SRV_INST
	}
	return messages.KDCReqFields{PVNO: iana.PVNO, MsgType: q.kind, ReqBody: messages.KDCReqBody{
		KDCOptions: options, Realm: q.Realm, SName: name, Till: time.Unix(0, 0).UTC(), Nonce: q.nonce, EType: accepted,
	}}
}

// ParseReply decodes the KDC's reply. If the KDC rejected the request, the error is a *KRBError.
func (q *KDCRequest) ParseReply(response []byte) (*Ticket, error) {
	if err := parseKRBError(response); err != nil {
		return nil, err
	}
	var reply messages.ASRep
	ok := q.kind == msgtype.KRB_AS_REQ && decode(&reply, response) || q.kind == msgtype.KRB_TGS_REQ && decode((*messages.TGSRep)(&reply), response)
	encoded, err := reply.Ticket.Marshal()
	if !ok || err != nil || reply.PVNO != iana.PVNO || len(reply.CName.NameString) == 0 {
		return nil, errors.New("malformed KDC reply")
	}
	text, err := q.key.unseal(q.usage, reply.EncPart)
	if err != nil && q.kind == msgtype.KRB_AS_REQ { // the KDC replies to any AS-REQ, but only the correct client key decrypts the reply
		return nil, &KRBError{Code: WrongKey}
	}
	if err != nil {
		return nil, fmt.Errorf("decrypt KDC reply: %w", err)
	}
	var part messages.EncKDCRepPart
	decoded := decode(&part, text)
	key, ok := keyOf(part.Key)
	if !decoded || !ok || part.Nonce != q.nonce || len(part.SName.NameString) == 0 {
		return nil, errors.New("KDC reply is malformed, does not match the request, or has a non-AES session key")
	}
	return &Ticket{
		Client: Name{reply.CName.NameString, reply.CRealm}, Service: Name{part.SName.NameString, part.SRealm}, Expires: part.EndTime, key: key, text: encoded,
	}, nil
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

// parseKRBError returns the error in a KRB-ERROR message, and nil for any other input.
func parseKRBError(der []byte) error {
	var message messages.KRBError
	if !decode(&message, der) || message.PVNO != iana.PVNO {
		return nil
	}
	return &KRBError{Code: message.ErrorCode, Text: message.EText}
}
