package protocol

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// Header is a request's header (RequestHeader v0, v1 and v2).
type Header struct {
	Key           Key
	Version       int16
	CorrelationID int32
	ClientID      *string
}

// Request is a decoded request. Body aliases the frame, because record batches and other byte fields are not copied, so the frame must stay valid
// while Body is in use.
type Request struct {
	Header
	API  *API
	Body kmsg.Request
	// ForwardID is set if a kvorum broker forwards the request.
	ForwardID ForwardID
}

// Checked is a request whose header has been parsed and whose body has been validated but not yet decoded.
type Checked struct {
	Header
	API *API
	// Cost is an upper bound on the bytes that Decode and a subsequent OpenEnvelope allocate. Charge it to the memory budget before decoding.
	// It is at least costElement for each of the Elements, and includes RepeatedNames.
	Cost int
	// Elements counts the array elements that can name a resource.
	Elements int
	// RepeatedNames counts the bytes of unusually long names once for each element that they apply to. Handlers copy a group ID or a topic name into
	// the key, the record or the error message of each partition.
	RepeatedNames int
	body          []byte
}

const (
	// costElement accounts for the result that each element gets. A partition number takes only four bytes when it is decoded, so without this minimum
	// the default budget would admit a request with 23 million results.
	costElement = 56
	// costDocumentByte is about what one byte of a JSON list of empty objects takes when it is decoded.
	costDocumentByte = 32
)

// DocumentCost estimates the memory that a handler or the audit needs to decode the document of a kvorum-specific request. It is not part of Cost,
// because most documents need much less, and must not be rejected for it.
func (c *Checked) DocumentCost() int {
	if c.Key < FirstOwnKey {
		return 0
	}
	return costDocumentByte * min(len(c.body), documentLimits(c.Key).Bytes)
}

// FixedHeader parses the first MinFrame bytes, which are common to all requests.
func FixedHeader(frame []byte) (Header, error) {
	if len(frame) < MinFrame {
		return Header{}, errcode.New(errcode.InvalidRequest, "request of %d bytes is too short for a header", len(frame))
	}
	return Header{
		Key:           Key(binary.BigEndian.Uint16(frame)),
		Version:       int16(binary.BigEndian.Uint16(frame[2:])),
		CorrelationID: int32(binary.BigEndian.Uint32(frame[4:])),
	}, nil
}

// Check parses the header of a request frame (without its length prefix) and validates the body. The error carries a Kafka error code:
// UNSUPPORTED_VERSION if the API or version is not in the table, and INVALID_REQUEST if the request is malformed. The client ID is the only
// allocation whose size depends on the frame.
func Check(frame []byte) (Checked, error) {
	h, err := FixedHeader(frame)
	if err != nil {
		return Checked{}, err
	}
	api, ok := Lookup(h.Key)
	if !ok {
		return Checked{Header: h}, errcode.New(errcode.UnsupportedVersion, "unknown API key %d", int16(h.Key))
	}
	if !api.Served(h.Version) {
		return Checked{Header: h, API: api}, errcode.New(errcode.UnsupportedVersion,
			"%s version %d is not supported, only versions %d to %d", api.Name, h.Version, api.Min, api.Max)
	}
	body, err := h.readRest(api, frame)
	if err != nil {
		return Checked{Header: h, API: api}, err
	}
	counted, err := scan(api.shapes[h.Version], api.structSize, body)
	if err != nil {
		return Checked{Header: h, API: api}, errcode.New(errcode.InvalidRequest,
			"%s version %d: %v", api.Name, h.Version, err)
	}
	if h.Key == Key(kmsg.ConsumerGroupHeartbeat) {
		counted.repeated = 0 // Its pattern can be long, and is stored once per member.
	}
	cost := max(counted.cost, counted.elements*costElement) + counted.repeated
	if h.Key == keyEnvelope {
		cost += innerCost(body)
	}
	return Checked{Header: h, API: api, Cost: cost, Elements: counted.elements, RepeatedNames: counted.repeated, body: body}, nil
}

// headerTags is the shape of the end of a flexible header, which has no known tags.
var headerTags = shape{{kind: 'T', min: 1}}

// readRest parses the client ID and the header's tagged fields, and returns the body.
func (h *Header) readRest(api *API, frame []byte) ([]byte, error) {
	rest := frame[MinFrame:]
	if api.Key == keyControlledShutdown && h.Version == 0 {
		return rest, nil // the only request with header v0
	}
	if len(rest) < 2 {
		return nil, errcode.New(errcode.InvalidRequest, "%s request header ends before the client ID", api.Name)
	}
	n := int(int16(binary.BigEndian.Uint16(rest)))
	if rest = rest[2:]; n > len(rest) {
		return nil, errcode.New(errcode.InvalidRequest, "client ID in the %s request has length %d, but only %d bytes remain", api.Name, n, len(rest))
	}
	if n >= 0 {
		id := string(rest[:n])
		h.ClientID, rest = &id, rest[n:]
	}
	if !api.flexible(h.Version) {
		return rest, nil
	}
	c := checker{src: rest}
	if err := c.walk(headerTags); err != nil {
		return nil, errcode.New(errcode.InvalidRequest, "invalid tagged fields in the %s request header: %v", api.Name, err)
	}
	return rest[c.at:], nil
}

const (
	keyControlledShutdown Key = 7
	keyEnvelope           Key = 58
)

// Decode decodes the body. It fails only if kmsg and the shape disagree, which would be a bug in kvorum. It never panics on input from a peer.
func (c Checked) Decode() (*Request, error) {
	body := NewRequest(c.Key)
	body.SetVersion(c.Version)
	if err := body.ReadFrom(c.body); err != nil {
		return nil, errcode.New(errcode.InvalidRequest, "%s version %d: %v", c.API.Name, c.Version, err)
	}
	return &Request{Header: c.Header, API: c.API, Body: body}, nil
}

// Decode validates and decodes a request frame without its length prefix. It is for callers that have no memory budget.
func Decode(frame []byte) (*Request, error) {
	c, err := Check(frame)
	if err != nil {
		return nil, err
	}
	return c.Decode()
}

// Response returns an empty response with the same API and version as r.
func (r *Request) Response() kmsg.Response { return r.Body.ResponseKind() }

// AppendRequest appends a complete request frame, including the length prefix, at body's version. It returns nil if a field is too long to encode.
func AppendRequest(dst []byte, correlationID int32, clientID *string, body kmsg.Request) []byte {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	dst = binary.BigEndian.AppendUint16(dst, uint16(body.Key()))
	dst = binary.BigEndian.AppendUint16(dst, uint16(body.GetVersion()))
	dst = binary.BigEndian.AppendUint32(dst, uint32(correlationID))
	if Key(body.Key()) != keyControlledShutdown || body.GetVersion() != 0 {
		if clientID == nil {
			dst = append(dst, 0xff, 0xff)
		} else {
			dst = binary.BigEndian.AppendUint16(dst, uint16(len(*clientID)))
			dst = append(dst, *clientID...)
		}
		if body.IsFlexible() {
			dst = append(dst, 0) // no header tags
		}
	}
	return putLength(body.AppendTo(dst), start)
}

// AppendResponse appends a complete response frame, including the length prefix, at body's version. That version must match the request's.
// It returns nil if a field is too long to encode.
func AppendResponse(dst []byte, correlationID int32, body kmsg.Response) []byte {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	return putLength(appendResponse(dst, correlationID, body), start)
}

// appendResponse appends the header and body without a length prefix.
func appendResponse(dst []byte, correlationID int32, body kmsg.Response) []byte {
	start := len(dst)
	dst = body.AppendTo(appendResponseHeader(dst, correlationID, Key(body.Key()), body.IsFlexible()))
	if len(dst)-start > MaxElements { // a smaller response cannot contain an oversized array
		if rejection := oversizeResponse(body); rejection != nil {
			return appendResponse(dst[:start], correlationID, rejection)
		}
	}
	return dst
}

// AppendResponseHead appends the length prefix and header of a response to r. The caller has already encoded the body, which has bodyBytes bytes,
// such as a Fetch response that sends bytes directly from the log.
func AppendResponseHead(dst []byte, r *Request, bodyBytes int) []byte {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	dst = appendResponseHeader(dst, r.CorrelationID, r.Key, r.API.flexible(r.Version))
	binary.BigEndian.PutUint32(dst[start:], frameLength(len(dst)-start-4+bodyBytes))
	return dst
}

// appendResponseHeader appends header v1 for flexible versions and v0 otherwise. ApiVersions responses always use v0, because the client does not yet
// know which versions the server supports.
func appendResponseHeader(dst []byte, correlationID int32, key Key, flexible bool) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(correlationID))
	if flexible && key != KeyAPIVersions {
		dst = append(dst, 0)
	}
	return dst
}

// ErrFieldTooLong describes a message for which AppendRequest or AppendResponse has returned nil.
var ErrFieldTooLong = errors.New("cannot encode the message, because it has a " + errLongText.Error())

// putLength completes a frame. It passes on the nil with which kmsg rejects a body.
func putLength(frame []byte, start int) []byte {
	if frame == nil {
		return nil
	}
	binary.BigEndian.PutUint32(frame[start:], frameLength(len(frame)-start-4))
	return frame
}

// frameLength returns the length prefix for n bytes. The prefix cannot represent 2 GiB or more, and callers limit responses to far less.
func frameLength(n int) uint32 {
	if n > math.MaxInt32 {
		panic(fmt.Sprintf("protocol: frame of %d bytes is too large", n))
	}
	return uint32(n)
}

// ReadResponse parses a response frame (without its length prefix) and decodes the body into resp, which must have the request's version. It is for
// clients inside the cluster: kmsg trusts the counts in a response, so the peer must be trusted.
func ReadResponse(frame []byte, resp kmsg.Response) (correlationID int32, err error) {
	if len(frame) < 4 {
		return 0, fmt.Errorf("response of %d bytes to %s is too short for a header", len(frame), Key(resp.Key()))
	}
	correlationID = int32(binary.BigEndian.Uint32(frame))
	body := frame[4:]
	if resp.IsFlexible() && Key(resp.Key()) != KeyAPIVersions {
		c := checker{src: body}
		if err := c.walk(headerTags); err != nil {
			return correlationID, fmt.Errorf("decode %s response header: %w", Key(resp.Key()), err)
		}
		body = body[c.at:]
	}
	if err := resp.ReadFrom(body); err != nil {
		return correlationID, fmt.Errorf("decode %s response version %d: %w", Key(resp.Key()), resp.GetVersion(), err)
	}
	return correlationID, nil
}
