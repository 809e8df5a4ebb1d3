package kerberos

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/crypto/cryptobyte"
)

// Ticket is a client's credential for a service. It is valid until Expires.
type Ticket struct {
	Client, Service Name
	Expires         time.Time

	key  Key    // session key
	text []byte // encoded ticket, which only the service can decrypt
}

// apReq returns an AP-REQ with the ticket and a new authenticator that carries the checksum sum.
func (t *Ticket) apReq(u usage, options uint32, sumType int32, sum []byte, now time.Time, random io.Reader) []byte {
	authenticator := encode(putMessage(2, at(0, putNumber(5)), at(1, putText(t.Client.Realm)), at(2, putParts(1, t.Client)),
		at(3, putRecord(at(0, putNumber(int64(sumType))), at(1, putOctets(sum)))), at(4, putNumber(micros(now))), at(5, putTime(now))))
	return encode(putMessage(14, at(0, putNumber(5)), at(1, putNumber(14)), at(2, putBits(options)), at(3, putRaw(t.text)),
		at(4, putSealed(t.key, u, authenticator, random))))
}

// PendingContext is a security context that is waiting for the service's AP-REP.
type PendingContext struct {
	ticket *Ticket
	at     time.Time
}

// Open starts mutual authentication with the ticket's service and returns the initial token.
func (t *Ticket) Open(now time.Time, random io.Reader) (token []byte, o *PendingContext) {
	const mutualRequired = 1 << (31 - 2)
	const flagIntegrity, flagConfidentiality = 32, 16 // the Java client requests both and uses neither
	sum := append(binary.LittleEndian.AppendUint32(nil, 16), make([]byte, 16)...)
	sum = binary.LittleEndian.AppendUint32(sum, flagMutual|flagIntegrity|flagConfidentiality)
	return framed(apReqTokenID, t.apReq(usageAPReqAuthenticator, mutualRequired, gssChecksum, sum, now, random)), &PendingContext{t, now}
}

// Confirm verifies the service's AP-REP and returns the established context.
func (o *PendingContext) Confirm(token []byte) (*Context, error) {
	if s, ok := unframed(errorTokenID, token); ok {
		if err := parseKRBError(s); err != nil {
			return nil, fmt.Errorf("%s rejected the ticket: %w", o.ticket.Service, err)
		}
	}
	var response sealed
	s, ok := unframed(apRepTokenID, token)
	if !ok || !message(15, must(0, exactly(5)), must(1, exactly(15)), must(2, response.reader()))(&s) {
		return nil, errors.New("server response is not a Kerberos AP-REP")
	}
	text, err := response.open(o.ticket.key, usageAPRep)
	if err != nil {
		return nil, fmt.Errorf("server failed to authenticate as %s: decrypt AP-REP: %w", o.ticket.Service, err)
	}
	var then time.Time
	var part int64
	c := &Context{Client: o.ticket.Client, Expires: o.ticket.Expires, key: o.ticket.key}
	subkey := Key{}
	s = cryptobyte.String(text)
	if !message(27, must(0, kerberosTime(&then)), must(1, number(&part)), may(2, key(&subkey)))(&s) ||
		then.Unix() != o.at.Unix() || part != micros(o.at) {
		return nil, fmt.Errorf("server failed to authenticate as %s: AP-REP does not match the request", o.ticket.Service)
	}
	if subkey.value != nil {
		c.key, c.subkey = subkey, true
	}
	return c, nil
}
