package protocol

import (
	"encoding/binary"
	"net/netip"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
	"kvorum/protocol/owntag"
)

// Principal identifies the sender of a request (KafkaPrincipal).
type Principal struct {
	Type, Name string
	// TokenAuthenticated is true if the client authenticated with a delegation token.
	TokenAuthenticated bool
}

// Anonymous is the principal of every client on a listener without authentication.
var Anonymous = Principal{Type: "User", Name: "ANONYMOUS"}

// String returns the form used in super.users and ACLs, such as User:alice.
func (p Principal) String() string { return p.Type + ":" + p.Name }

// ForwardID is a random ID that all attempts to forward one request share, so that the controllers execute it only once.
type ForwardID [16]byte

// Overhead returns the bytes by which the size and the cost of a request may exceed a listener's limits. A controller must accept the Envelope around
// any request that a broker with the same limits accepts, because the broker would otherwise send it again until it times out.
func Overhead(k Key) int64 {
	if k == keyEnvelope {
		return 128 << 10 // three strings of the maximum size: the client ID, and the type and name of the principal
	}
	return 0
}

// Enveloped is the content of an Envelope request: a client's request, and the principal and address of the client that sent it to the forwarding
// broker.
type Enveloped struct {
	Request   *Request
	Principal Principal
	Client    netip.Addr
}

// OpenEnvelope decodes the request inside an Envelope (KIP-590). served must return an error if the listener has no handler for the inner API and
// version. As in Apache Kafka's EnvelopeUtils, the returned error belongs in the Envelope response:
//   - PRINCIPAL_DESERIALIZATION_FAILURE if the principal is malformed.
//   - INVALID_REQUEST if the envelope is malformed or the API is not forwardable.
//   - UNSUPPORTED_VERSION if the inner request is not served or cannot be parsed.
func OpenEnvelope(env *kmsg.EnvelopeRequest, served func(Key, int16) error) (Enveloped, error) {
	var e Enveloped
	var err error
	if e.Principal, err = decodePrincipal(env.RequestPrincipal); err != nil {
		return e, err
	}
	var ok bool
	if e.Client, ok = netip.AddrFromSlice(env.ClientHostAddress); !ok {
		return e, errcode.New(errcode.InvalidRequest, "invalid client address length of %d bytes", len(env.ClientHostAddress))
	}
	inner, err := Check(env.RequestData)
	if inner.API == nil {
		return e, errcode.New(errcode.InvalidRequest, "invalid request header in the envelope: %v", err)
	}
	if !inner.API.Forwardable {
		return e, errcode.New(errcode.InvalidRequest, "%s is not eligible for forwarding", inner.API.Name)
	}
	if err == nil {
		err = served(inner.Key, inner.Version)
	}
	if err == nil {
		e.Request, err = inner.Decode()
	}
	if err != nil {
		return e, errcode.New(errcode.UnsupportedVersion, "cannot decode the request in the envelope: %v", err)
	}
	if id, _ := Tagged(&env.UnknownTags, owntag.ForwardID); len(id) == len(ForwardID{}) {
		e.Request.ForwardID = ForwardID(id)
	}
	return e, nil
}

// innerCost returns an upper bound on the memory needed to decode the request inside an Envelope. body is the Envelope's body and must have passed
// check. Only forwardable APIs count, because OpenEnvelope decodes no others. In particular, it never decodes a nested Envelope.
func innerCost(body []byte) int {
	c := checker{src: body}
	n, _ := c.compactLength() // already validated
	frame := body[c.at : c.at+n]
	h, err := FixedHeader(frame)
	if err != nil {
		return 0
	}
	if api, ok := Lookup(h.Key); !ok || !api.Forwardable {
		return 0
	}
	inner, err := Check(frame)
	if err != nil {
		return 0
	}
	return inner.Cost
}

// SealEnvelope wraps the response to the inner request in an Envelope response. If the inner response contains NOT_CONTROLLER at any depth, the
// envelope returns that error instead, which makes the broker rediscover the controller and retry.
func SealEnvelope(inner *Request, body kmsg.Response) *kmsg.EnvelopeResponse {
	resp := kmsg.NewPtrEnvelopeResponse()
	if HasNotController(body) || needsRedirect(inner, body) {
		resp.ErrorCode = int16(errcode.NotController)
		return resp
	}
	DropRepeatedMessages(body)
	body.SetVersion(inner.Version)
	resp.ResponseData = appendResponse(nil, inner.CorrelationID, body)
	return resp
}

// needsRedirect reports whether a standby controller has rejected DescribeQuorum, whose error is NOT_LEADER_OR_FOLLOWER. An Apache Kafka broker would keep
// forwarding to that controller (RequestChannel.Request.shouldReturnNotController). A broker that sends a forward ID follows the active controller by itself,
// and returns the error, so that a health check need not wait for a timeout.
func needsRedirect(inner *Request, body kmsg.Response) bool {
	return inner.ForwardID == ForwardID{} && body.Key() == kmsg.DescribeQuorum.Int16() && hasError(reflect.ValueOf(body), errcode.NotLeaderOrFollower)
}

// HasNotController reports whether a response contains NOT_CONTROLLER at any depth.
func HasNotController(body kmsg.Response) bool {
	return hasError(reflect.ValueOf(body), errcode.NotController)
}

// FailEnvelope returns the error response for an Envelope that could not be opened.
func FailEnvelope(err error) *kmsg.EnvelopeResponse {
	resp := kmsg.NewPtrEnvelopeResponse()
	resp.ErrorCode = int16(errcode.CodeOf(err))
	return resp
}

// hasError reports whether v has an ErrorCode field equal to code, at any depth.
func hasError(v reflect.Value, code errcode.Code) bool {
	switch v.Kind() {
	case reflect.Pointer:
		return !v.IsNil() && hasError(v.Elem(), code)
	case reflect.Slice:
		if v.Type().Elem().Kind() != reflect.Struct {
			return false
		}
		for i := range v.Len() {
			if hasError(v.Index(i), code) {
				return true
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			// Compare the field name last, because looking it up is slow.
			if f := v.Field(i); f.Kind() != reflect.Int16 {
				if hasError(f, code) {
					return true
				}
			} else if f.Int() == int64(code) && v.Type().Field(i).Name == "ErrorCode" {
				return true
			}
		}
	}
	return false
}

// principalShape is the shape of DefaultPrincipalData v0: type, name and token-authenticated flag.
var principalShape = shape{{kind: 'c', min: 1}, {kind: 'c', min: 1}, {kind: '1', min: 1, fixed: true}, {kind: 'T', min: 1}}

// decodePrincipal reads what DefaultKafkaPrincipalBuilder.serialize writes: an
// int16 version and DefaultPrincipalData.
func decodePrincipal(data []byte) (Principal, error) {
	fail := func(why string) (Principal, error) {
		return Principal{}, errcode.New(errcode.PrincipalDeserializationFailure, "invalid principal in the envelope: %s", why)
	}
	if len(data) < 2 {
		return fail("missing version")
	}
	if version := binary.BigEndian.Uint16(data); version != 0 {
		return fail("unknown version")
	}
	if _, err := check(principalShape, 0, data[2:]); err != nil {
		return fail(err.Error())
	}
	c := checker{src: data[2:]}
	var p Principal
	for _, s := range []*string{&p.Type, &p.Name} {
		n, _ := c.compactLength() // validated above
		*s = string(c.src[c.at : c.at+n])
		c.at += n
	}
	p.TokenAuthenticated = c.src[c.at] != 0
	return p, nil
}

// AppendPrincipal appends a principal in the format that decodePrincipal reads.
func AppendPrincipal(dst []byte, p Principal) []byte {
	dst = append(dst, 0, 0)
	for _, s := range []string{p.Type, p.Name} {
		dst = binary.AppendUvarint(dst, uint64(len(s))+1)
		dst = append(dst, s...)
	}
	token := byte(0)
	if p.TokenAuthenticated {
		token = 1
	}
	return append(dst, token, 0)
}
