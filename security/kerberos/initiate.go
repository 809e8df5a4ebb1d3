package kerberos

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Ticket is a client's credential for a service. It is valid until Expires.
type Ticket struct {
	Client, Service Name
	Expires         time.Time

	key  Key    // session key
	text []byte // encoded ticket, which only the service can decrypt
}

// opaqueAPReq is messages.APReq with a ticket that is already encoded.
type opaqueAPReq struct {
	PVNO          int            `asn1:"explicit,tag:0"`
	MsgType       int            `asn1:"explicit,tag:1"`
	Options       asn1.BitString `asn1:"explicit,tag:2"`
	Ticket        asn1.RawValue
	Authenticator types.EncryptedData `asn1:"explicit,tag:4"`
}

// apReq returns an AP-REQ with the ticket and a new authenticator that carries the checksum sum.
func (t *Ticket) apReq(usage uint32, options asn1.BitString, sum types.Checksum, now time.Time, random io.Reader) []byte {
	proof := types.Authenticator{
		AVNO: iana.PVNO, CRealm: t.Client.Realm, CName: types.PrincipalName{NameType: nametype.KRB_NT_PRINCIPAL, NameString: t.Client.Parts},
		Cksum: sum, Cusec: micros(now), CTime: now.UTC(),
	}
	return encode(asnAppTag.APREQ, opaqueAPReq{
		PVNO: iana.PVNO, MsgType: msgtype.KRB_AP_REQ, Options: options,
		Ticket:        asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: 3, IsCompound: true, Bytes: t.text},
		Authenticator: t.key.seal(usage, must(proof.Marshal()), random),
	})
}

// PendingContext is a security context that is waiting for the service's AP-REP.
type PendingContext struct {
	ticket *Ticket
	at     time.Time
}

// Open starts mutual authentication with the ticket's service and returns the initial token.
func (t *Ticket) Open(now time.Time, random io.Reader) (token []byte, o *PendingContext) {
	const flagIntegrity, flagConfidentiality = 32, 16 // the Java client requests both and uses neither
	sum := append(binary.LittleEndian.AppendUint32(nil, 16), make([]byte, 16)...)
	sum = binary.LittleEndian.AppendUint32(sum, flagMutual|flagIntegrity|flagConfidentiality)
	request := t.apReq(keyusage.AP_REQ_AUTHENTICATOR, flagSet(flags.APOptionMutualRequired), types.Checksum{CksumType: gssChecksum, Checksum: sum}, now, random)
	return framed(apReqTokenID, request), &PendingContext{t, now}
}

// Confirm verifies the service's AP-REP and returns the established context.
func (o *PendingContext) Confirm(token []byte) (*Context, error) {
	if s, ok := unframed(errorTokenID, token); ok {
		if err := parseKRBError(s); err != nil {
			return nil, fmt.Errorf("%s rejected the ticket: %w", o.ticket.Service, err)
		}
	}
	var response messages.APRep
	s, ok := unframed(apRepTokenID, token)
	if !ok || !decode(&response, s) || response.PVNO != iana.PVNO {
		return nil, errors.New("server response is not a Kerberos AP-REP")
	}
	text, err := o.ticket.key.unseal(keyusage.AP_REP_ENCPART, response.EncPart)
	if err != nil {
		return nil, fmt.Errorf("server failed to authenticate as %s: decrypt AP-REP: %w", o.ticket.Service, err)
	}
	var part messages.EncAPRepPart
	decoded := decode(&part, text)
	key, ok := o.ticket.key.orSubkey(part.Subkey)
	if !decoded || !ok || part.CTime.Unix() != o.at.Unix() || part.Cusec != micros(o.at) {
		return nil, fmt.Errorf("server failed to authenticate as %s: AP-REP does not match the request", o.ticket.Service)
	}
	return &Context{Client: o.ticket.Client, Expires: o.ticket.Expires, key: key, subkey: part.Subkey.KeyValue != nil}, nil
}
