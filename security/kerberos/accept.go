package kerberos

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/crypto/cryptobyte"
)

// Skew is the maximum clock skew between a client and a service.
const Skew = 5 * time.Minute

// Acceptor authenticates clients that present a ticket for a service.
type Acceptor struct {
	// Keys holds only the keys of the service.
	Keys Keytab
	// First is the replay check. It reports whether an authenticator is being used for the first time, and must remember authenticators for 2*Skew.
	First  func(authenticator []byte) bool
	Random io.Reader
}

// ticket is the decrypted part of a service ticket, which describes the client (EncTicketPart).
type ticket struct {
	flags        uint32
	key          Key // session key
	client       Name
	starts, ends time.Time
}

func (t *ticket) read(text []byte) bool {
	s := cryptobyte.String(text)
	return message(3, must(0, bits(&t.flags)), must(1, key(&t.key)), must(2, generalString(&t.client.Realm)), must(3, parts(&t.client)),
		must(4, anything), must(5, kerberosTime(&t.starts)), may(6, kerberosTime(&t.starts)), must(7, kerberosTime(&t.ends)))(&s)
}

// valid returns an error if the ticket is not valid at now.
func (t *ticket) valid(now time.Time) error {
	const invalid = 1 << (31 - 7)
	switch {
	case t.flags&invalid != 0 || t.starts.Sub(now) > Skew:
		return fmt.Errorf("the ticket of %s is not valid until %s; this machine's time is %s", t.client, formatTime(t.starts), formatTime(now))
	case now.Sub(t.ends) > Skew:
		return fmt.Errorf("the ticket of %s expired on %s; this machine's time is %s", t.client, formatTime(t.ends), formatTime(now))
	}
	return nil
}

func formatTime(t time.Time) string { return t.UTC().Format(time.DateTime) }

// authenticator proves that the client knows the ticket's session key (Authenticator).
type authenticator struct {
	client   Name
	sumType  int32
	sum      []byte // GSS-API checksum with the client's context flags (RFC 4121, 4.1.1)
	at       time.Time
	micros   int64
	key      Key
	sequence int64
}

func (p *authenticator) read(text []byte) bool {
	s := cryptobyte.String(text)
	return message(2, must(0, exactly(5)), must(1, generalString(&p.client.Realm)), must(2, parts(&p.client)),
		may(3, record(must(0, number(&p.sumType)), must(1, octets(&p.sum)))), must(4, number(&p.micros)), must(5, kerberosTime(&p.at)),
		may(6, key(&p.key)), may(7, number(&p.sequence)))(&s)
}

// The GSS-API checksum is not a real checksum. It holds a length, 16 bytes of channel bindings, and flags.
const (
	gssChecksum = 0x8003
	flagsAt     = 20
	flagMutual  = 2
)

// mutual reports whether the client requests mutual authentication.
func (p *authenticator) mutual() (bool, error) {
	if p.sumType != gssChecksum || len(p.sum) < flagsAt+4 {
		return false, errors.New("the client's authenticator has no GSS-API context flags")
	}
	return binary.LittleEndian.Uint32(p.sum[flagsAt:])&flagMutual != 0, nil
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
	switch apart := now.Sub(p.at).Abs(); {
	case err != nil:
		return nil, nil, err
	case !p.client.Equal(t.client):
		return nil, nil, fmt.Errorf("the ticket belongs to %s, but the authenticator names another principal", t.client)
	case apart > Skew:
		return nil, nil, fmt.Errorf("clock skew between this machine and %s is %s; synchronize both clocks with NTP", t.client, apart.Round(time.Second))
	case !mutual && !a.First(shown):
		return nil, nil, fmt.Errorf("replay detected: the authenticator of %s has already been used", t.client)
	}
	c = &Context{Client: t.client, Expires: t.ends, key: t.key, accepted: true, next: p.sequence}
	if p.key.value != nil {
		c.key = p.key
	}
	if mutual { // a fresh acceptor subkey prevents a replay of the client's messages
		response = c.confirm(t, p, a.Random)
	}
	return response, c, nil
}

// decodeAPReq decrypts the client's ticket and authenticator. It also returns the encrypted authenticator for the replay check.
func (a *Acceptor) decodeAPReq(token []byte) (t *ticket, p *authenticator, shown []byte, err error) {
	var service Name
	var given, proven sealed
	s, ok := unframed(apReqTokenID, token)
	if !ok || !message(14, must(0, exactly(5)), must(1, exactly(14)), must(2, anything),
		must(3, message(1, must(0, exactly(5)), must(1, generalString(&service.Realm)), must(2, parts(&service)), must(3, given.reader()))),
		must(4, proven.reader()))(&s) {
		return nil, nil, nil, errors.New("the client's first token is not a Kerberos AP-REQ")
	}
	text, ok := a.open(&given)
	if !ok {
		return nil, nil, nil, fmt.Errorf("the client's ticket is for %.200q with key version %d (%s), but the keytab has %s: %s",
			service.String(), given.version, EType(given.etype), a.Keys, a.Keys.missingKeyAdvice(service, given.version))
	}
	t, p = &ticket{}, &authenticator{}
	if !t.read(text) {
		return nil, nil, nil, errors.New("the client's ticket is malformed or has a non-AES session key")
	}
	text, err = proven.open(t.key, usageAPReqAuthenticator)
	if err == nil && !p.read(text) {
		err = errors.New("malformed, or has a non-AES subkey")
	}
	if err != nil {
		return nil, nil, nil, fmt.Errorf("invalid authenticator for the ticket of %s: %w", t.client, err)
	}
	return t, p, proven.text, nil
}

// open tries every key on the ticket, because the key version in the ticket may differ from the one in the keytab.
func (a *Acceptor) open(given *sealed) ([]byte, bool) {
	for _, e := range a.Keys {
		if text, err := given.open(e.Key, usageTicket); err == nil {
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
	c.key = Key{c.key.etype, randomBytes(random, suites[c.key.etype].key)}
	c.subkey, c.next = true, randomNumber(random)
	text := encode(putMessage(27, at(0, putTime(p.at)), at(1, putNumber(p.micros)), at(2, putKey(c.key)), at(3, putNumber(c.next))))
	return framed(apRepTokenID, encode(putMessage(15, at(0, putNumber(5)), at(1, putNumber(15)),
		at(2, putSealed(t.key, usageAPRep, text, random)))))
}
