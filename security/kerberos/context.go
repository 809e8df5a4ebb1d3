package kerberos

import (
	"bytes"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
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

// These are the flags of a Wrap token (RFC 4121, 4.2.2).
const (
	flagSentByAcceptor = 1
	flagAcceptorSubkey = 4
)

// direction returns the flags and the key usage of the Wrap tokens that one side sends.
func (c *Context) direction(fromAcceptor bool) (flags byte, usage uint32) {
	if c.subkey {
		flags = flagAcceptorSubkey
	}
	if fromAcceptor {
		return flags | flagSentByAcceptor, keyusage.GSSAPI_ACCEPTOR_SEAL
	}
	return flags, keyusage.GSSAPI_INITIATOR_SEAL
}

// Sign wraps text with integrity protection but without encryption (GSS_Wrap without confidentiality).
func (c *Context) Sign(text []byte) []byte {
	flags, usage := c.direction(c.accepted)
	wrap := &gssapi.WrapToken{Flags: flags, EC: uint16(c.key.checksumSize()), SndSeqNum: uint64(c.next)}
	wrap.Payload = append([]byte{}, text...) // gokrb5 rejects a nil payload.
	c.next++
	wrap = must(wrap, wrap.SetCheckSum(c.key.wire(), usage))
	return must(wrap.Marshal())
}

var errSignature = errors.New("the peer's message has an invalid signature")

// Check verifies a Wrap token from the peer and returns its payload. It ignores sequence numbers, because each side sends only one such token and
// some clients do not set them.
func (c *Context) Check(token []byte) (text []byte, err error) {
	flags, usage := c.direction(!c.accepted)
	var wrap gssapi.WrapToken
	if wrap.Unmarshal(token, !c.accepted) != nil || wrap.Flags != flags || int(wrap.EC) != c.key.checksumSize() {
		return nil, errSignature
	}
	body := token[gssapi.HdrLen:]
	rotation := int(wrap.RRC) % len(body) // Windows rotates the checksum to the front, and gokrb5 does not undo that.
	body = slices.Concat(body[rotation:], body[:rotation])
	wrap.Payload, wrap.CheckSum = body[:len(wrap.Payload)], body[len(wrap.Payload):]
	if ok, _ := wrap.Verify(c.key.wire(), usage); !ok { // The error would reveal the correct checksum.
		return nil, errSignature
	}
	return wrap.Payload, nil
}

// Context establishment tokens have a GSS-API frame with the Kerberos OID and one of these token IDs.
const (
	apReqTokenID = 0x0100
	apRepTokenID = 0x0200
	errorTokenID = 0x0300
)

func framePrefix(tokenID uint16) []byte {
	return binary.BigEndian.AppendUint16(must(asn1.Marshal(asn1.ObjectIdentifier(gssapi.OIDKRB5.OID()))), tokenID)
}

func framed(tokenID uint16, message []byte) []byte {
	return asn1tools.AddASNAppTag(append(framePrefix(tokenID), message...), 0)
}

// unframed returns the message in a framed token if the token has the given ID.
func unframed(tokenID uint16, token []byte) (message []byte, ok bool) {
	var frame asn1.RawValue
	if _, err := asn1.UnmarshalWithParams(token, &frame, "application,tag:0"); err != nil || !frame.IsCompound {
		return nil, false
	}
	return bytes.CutPrefix(frame.Bytes, framePrefix(tokenID))
}
