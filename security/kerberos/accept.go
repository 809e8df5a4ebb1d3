package kerberos

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Skew is the maximum clock skew between a client and a service.
const Skew = 5 * time.Minute

// Acceptor authenticates clients that present a ticket for a service.
type Acceptor struct {
	// Keys holds only the keys of the service.
	Keys Keytab
	// First is the replay check. It reports whether an authenticator is being used for the first time, and must remember authenticators for 2*Skew.
	First  func(client Name, authenticator []byte) bool
	Random io.Reader
	// Undecryptable, if set, receives the service and key version of a ticket that no key decrypts. Neither is authenticated.
	Undecryptable func(service Name, version int64)
}

// ticket is the decrypted part of a service ticket, which describes the client (EncTicketPart).
type ticket struct {
	invalid      bool // the ticket is postdated, and the KDC has not validated it
	key          Key  // session key
	client       Name
	starts, ends time.Time
}

func (t *ticket) read(text []byte) bool {
	var part messages.EncTicketPart
	if !decode(&part, text) || len(part.Flags.Bytes) < 4 || len(part.CName.NameString) == 0 {
		return false
	}
	key, ok := keyOf(part.Key)
	*t = ticket{
		invalid: types.IsFlagSet(&part.Flags, flags.Invalid), key: key, client: Name{part.CName.NameString, part.CRealm},
		starts: cmp.Or(part.StartTime, part.AuthTime), ends: part.EndTime,
	}
	return ok
}

// valid returns an error if the ticket is not valid at now.
func (t *ticket) valid(now time.Time) error {
	switch {
	case t.invalid || t.starts.Sub(now) > Skew:
		return fmt.Errorf("the ticket of %s is not valid until %s; this machine's time is %s", t.client, formatTime(t.starts), formatTime(now))
	case now.Sub(t.ends) > Skew:
		return fmt.Errorf("the ticket of %s expired on %s; this machine's time is %s", t.client, formatTime(t.ends), formatTime(now))
	}
	return nil
}

func formatTime(t time.Time) string { return t.UTC().Format(time.DateTime) }

// authenticator proves that the client knows the ticket's session key (Authenticator).
type authenticator struct {
	types.Authenticator
	key Key // the client's subkey, or else the session key
}

func (p *authenticator) read(text []byte, session Key) (ok bool) {
	if decode(&p.Authenticator, text) && p.AVNO == iana.PVNO {
		p.key, ok = session.orSubkey(p.SubKey)
	}
	return ok
}

// The GSS-API checksum is not a real checksum. It holds a length, 16 bytes of channel bindings, and flags.
const (
	gssChecksum = 0x8003
	flagsAt     = 20
	flagMutual  = 2
)

// mutual reports whether the client requests mutual authentication.
func (p *authenticator) mutual() (bool, error) {
	if p.Cksum.CksumType != gssChecksum || len(p.Cksum.Checksum) < flagsAt+4 {
		return false, errors.New("the client's authenticator has no GSS-API context flags")
	}
	return binary.LittleEndian.Uint32(p.Cksum.Checksum[flagsAt:])&flagMutual != 0, nil
}

// Accept validates a client's initial token (AP-REQ). The response is nil unless the client requests mutual authentication.
func (a *Acceptor) Accept(token []byte, now time.Time) (response []byte, c *Context, err error) {
	t, p, shown, err := a.decodeAPReq(token)
	if err == nil {
		err = t.valid(now)
	}
	if err != nil {
		return nil, nil, err
	}
	mutual, err := p.mutual()
	switch apart := now.Sub(p.CTime).Abs(); {
	case err != nil:
		return nil, nil, err
	case !t.client.Equal(Name{p.CName.NameString, p.CRealm}):
		return nil, nil, fmt.Errorf("the ticket belongs to %s, but the authenticator names another principal", t.client)
	case apart > Skew:
		return nil, nil, fmt.Errorf("clock skew between this machine and %s is %s; synchronize both clocks with NTP", t.client, apart.Round(time.Second))
	case !mutual && !a.First(t.client, shown):
		return nil, nil, fmt.Errorf("replay detected: the authenticator of %s has already been used", t.client)
	}
	c = &Context{Client: t.client, Expires: t.ends, key: p.key, accepted: true, next: p.SeqNumber}
	if mutual { // a fresh acceptor subkey prevents a replay of the client's messages
		response = c.confirm(t, p, a.Random)
	}
	return response, c, nil
}

// decodeAPReq decrypts the client's ticket and authenticator. It also returns the encrypted authenticator for the replay check.
func (a *Acceptor) decodeAPReq(token []byte) (t *ticket, p *authenticator, shown []byte, err error) {
	var request messages.APReq
	der, ok := unframed(apReqTokenID, token)
	if !ok || !decode(&request, der) || request.PVNO != iana.PVNO || request.Ticket.TktVNO != iana.PVNO {
		return nil, nil, nil, errors.New("the client's first token is not a Kerberos AP-REQ")
	}
	// request.Ticket.DecryptedEncPart must never be used: gokrb5 fills it from plaintext that a client appends to the ticket.
	service, given := Name{request.Ticket.SName.NameString, request.Ticket.Realm}, request.Ticket.EncPart
	text, ok := a.open(given)
	if !ok {
		if a.Undecryptable != nil {
			a.Undecryptable(service, int64(given.KVNO))
		}
		return nil, nil, nil, fmt.Errorf("the client's ticket is for %.200q with key version %d (%s), but the keytab has %s: %s",
			service.String(), given.KVNO, EType(given.EType), a.Keys, a.Keys.missingKeyAdvice(service, int64(given.KVNO)))
	}
	t, p = &ticket{}, &authenticator{}
	if !t.read(text) {
		return nil, nil, nil, errors.New("the client's ticket is malformed or has a non-AES session key")
	}
	text, err = t.key.unseal(keyusage.AP_REQ_AUTHENTICATOR, request.EncryptedAuthenticator)
	if err == nil && !p.read(text, t.key) {
		err = errors.New("malformed, or has a non-AES subkey")
	}
	if err != nil {
		return nil, nil, nil, fmt.Errorf("invalid authenticator for the ticket of %s: %w", t.client, err)
	}
	return t, p, request.EncryptedAuthenticator.Cipher, nil
}

// open tries every key on the ticket, because the key version in the ticket may differ from the one in the keytab.
func (a *Acceptor) open(given types.EncryptedData) ([]byte, bool) {
	for _, e := range a.Keys {
		if text, err := e.Key.unseal(keyusage.KDC_REP_TICKET, given); err == nil {
			return text, true
		}
	}
	return nil, false
}

// missingKeyAdvice returns what the operator should do if no key decrypts a ticket for service.
func (t Keytab) missingKeyAdvice(service Name, version int64) string {
	switch i := slices.IndexFunc(t, func(e Entry) bool { return e.Name.Equal(service) }); {
	case i < 0:
		return "the service principal must match the one that clients request, which uses the host in advertised.listeners"
	case version < int64(t[i].Version): // the first match is the latest version
		return "keep old keys in the keytab until the tickets encrypted with them have expired"
	}
	return "export a new keytab"
}

// confirm returns the AP-REP, which proves that the service decrypted the ticket and establishes a new subkey.
func (c *Context) confirm(t *ticket, p *authenticator, random io.Reader) []byte {
	c.key = Key{c.key.etype, randomBytes(random, len(c.key.value))}
	c.subkey, c.next = true, randomNumber(random)
	text := encode(asnAppTag.EncAPRepPart, messages.EncAPRepPart{CTime: p.CTime.UTC(), Cusec: p.Cusec, Subkey: c.key.wire(), SequenceNumber: c.next})
	reply := messages.APRep{PVNO: iana.PVNO, MsgType: msgtype.KRB_AP_REP, EncPart: t.key.seal(keyusage.AP_REP_ENCPART, text, random)}
	return framed(apRepTokenID, encode(asnAppTag.APREP, reply))
}
