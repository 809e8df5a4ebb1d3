package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// probeVersion is the ApiVersions version that probes use. It is the first version with finalized_features_epoch (KIP-584), and every broker in a
// KRaft cluster supports it.
const probeVersion = 3

// tagFeaturesEpoch is the tag of finalized_features_epoch in the response.
const tagFeaturesEpoch = 1

// probeRequest is an ApiVersions request whose response is decoded by readProbe.
type probeRequest struct{ *kmsg.ApiVersionsRequest }

func newProbeRequest() probeRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = probeVersion, "kvorum", "1"
	return probeRequest{req}
}

// ResponseKind implements kmsg.Request.
func (probeRequest) ResponseKind() kmsg.Response {
	a := new(probeResponse)
	a.Version = probeVersion
	return a
}

// probeResponse holds the only part of the response that a probe decodes.
type probeResponse struct {
	kmsg.ApiVersionsResponse
	applied kafka.Offset
}

// ReadFrom implements kmsg.Response.
func (a *probeResponse) ReadFrom(body []byte) (err error) {
	a.applied, err = readProbe(body)
	return err
}

var errShortProbe = errors.New("response is truncated")

// readProbe extracts the finalized features epoch from the body of an ApiVersions v3 response. A broker can register any address, so the body is
// untrusted: every skip is bounds-checked, and every iteration consumes input.
func readProbe(body []byte) (kafka.Offset, error) {
	r := probeReader{rest: body}
	if code := errcode.Code(binary.BigEndian.Uint16(r.take(2))); r.short == nil && code != errcode.None {
		return 0, code.Err()
	}
	for keys := r.uvarint(); keys > 1 && r.short == nil; keys-- {
		r.take(6) // API key, min version and max version
		r.skipTags()
	}
	r.take(4) // throttle time
	epoch := int64(-1)
	for tags := r.uvarint(); tags > 0 && r.short == nil; tags-- {
		tag, value := r.uvarint(), r.take(r.uvarint())
		if tag != tagFeaturesEpoch || r.short != nil {
			continue
		}
		if len(value) != 8 {
			return 0, fmt.Errorf("invalid finalized_features_epoch of %d bytes", len(value))
		}
		epoch = int64(binary.BigEndian.Uint64(value))
	}
	switch {
	case r.short != nil:
		return 0, r.short
	case epoch >= 0:
		return kafka.Offset(epoch), nil
	}
	return 0, errors.New("response has no finalized_features_epoch: the peer is not a broker in a KRaft cluster")
}

// probeReader reads from a frame. Reads past the end return zeros.
type probeReader struct {
	rest  []byte
	short error
}

var zeroes [8]byte

func (r *probeReader) take(n uint64) []byte {
	if r.short == nil && n <= uint64(len(r.rest)) {
		out := r.rest[:n]
		r.rest = r.rest[n:]
		return out
	}
	r.short = errShortProbe
	return zeroes[:]
}

func (r *probeReader) uvarint() uint64 {
	v, n := binary.Uvarint(r.rest)
	if r.short != nil || n <= 0 {
		r.short = errShortProbe
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

func (r *probeReader) skipTags() {
	for tags := r.uvarint(); tags > 0 && r.short == nil; tags-- {
		r.uvarint()
		r.take(r.uvarint())
	}
}
