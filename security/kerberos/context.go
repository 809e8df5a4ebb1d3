package kerberos

import (
	"bytes"
	"crypto/hmac"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"golang.org/x/crypto/cryptobyte"
	"golang.org/x/crypto/cryptobyte/asn1"
)

// Context is an established GSS-API security context. It holds the key with which the client and the service sign their messages.
type Context struct {
	// Client is the authenticated principal, and Expires is when its ticket expires.
	Client  Name
	Expires time.Time

	key      Key
	accepted bool  // this side is the acceptor (the service)
	subkey   bool  // key is an acceptor subkey
	next     int64 // sequence number of the next message
}

// These constants describe a Wrap token (RFC 4121, 4.2.6.2), which consists of a header, the payload and a checksum.
const (
	headerLength = 16

	flagSentByAcceptor = 1
	flagAcceptorSubkey = 4
	wrapTokenID        = 0x0504
	wrapFiller         = 0xff
)

// header returns the token header for one side. Its length fields are zero, because they are not signed.
func (c *Context) header(accepted bool, number int64) []byte {
	flags := byte(0)
	if accepted {
		flags |= flagSentByAcceptor
	}
	if c.subkey {
		flags |= flagAcceptorSubkey
	}
	out := append(binary.BigEndian.AppendUint16(nil, wrapTokenID), flags, wrapFiller, 0, 0, 0, 0)
	return binary.BigEndian.AppendUint64(out, uint64(number))
}

// signature returns the checksum of a message from one side.
func (c *Context) signature(accepted bool, text, header []byte) []byte {
	u := usageInitiatorSeal
	if accepted {
		u = usageAcceptorSeal
	}
	return c.key.sign(u, toSign, slices.Concat(text, header))
}

// Sign wraps text with integrity protection but without encryption (GSS_Wrap without confidentiality).
func (c *Context) Sign(text []byte) []byte {
	header := c.header(c.accepted, c.next)
	c.next++
	sum := c.signature(c.accepted, text, header)
	binary.BigEndian.PutUint16(header[4:], uint16(len(sum)))
	return slices.Concat(header, text, sum)
}

var errSignature = errors.New("the peer's message has an invalid signature")

// Check verifies a Wrap token from the peer and returns its payload. It ignores sequence numbers, because each side sends only one such token and
// some clients do not set them.
func (c *Context) Check(token []byte) (text []byte, err error) {
	length := suites[c.key.etype].sum
	if len(token) < headerLength+length {
		return nil, errSignature
	}
	number := int64(binary.BigEndian.Uint64(token[8:]))
	header, body := c.header(!c.accepted, number), token[headerLength:]
	if !bytes.Equal(token[:4], header[:4]) || int(binary.BigEndian.Uint16(token[4:])) != length {
		return nil, errSignature
	}
	rotation := int(binary.BigEndian.Uint16(token[6:])) % len(body) // Windows rotates the checksum to the front
	body = slices.Concat(body[rotation:], body[:rotation])
	text = body[:len(body)-length]
	if !hmac.Equal(body[len(text):], c.signature(!c.accepted, text, header)) {
		return nil, errSignature
	}
	return text, nil
}

// Context establishment tokens have a GSS-API frame with the Kerberos OID and one of these token IDs.
const (
	apReqTokenID = 0x0100
	apRepTokenID = 0x0200
	errorTokenID = 0x0300
)

var mechanism = []byte{0x2a, 0x86, 0x48, 0x86, 0xf7, 0x12, 0x01, 0x02, 0x02}

func framed(kind uint16, text []byte) []byte {
	return encode(put(application(0), put(asn1.OBJECT_IDENTIFIER, putRaw(mechanism)),
		putRaw(binary.BigEndian.AppendUint16(nil, kind)), putRaw(text)))
}

// unframed returns the contents of a framed token if it has the given token ID.
func unframed(kind uint16, token []byte) (inside cryptobyte.String, ok bool) {
	var named cryptobyte.String
	var is uint16
	s := cryptobyte.String(token)
	ok = s.ReadASN1(&inside, application(0)) && inside.ReadASN1(&named, asn1.OBJECT_IDENTIFIER) && bytes.Equal(named, mechanism) &&
		inside.ReadUint16(&is) && is == kind
	return inside, ok
}
