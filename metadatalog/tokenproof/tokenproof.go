// Package tokenproof lets a migration check that a controller has the brokers' delegation.token.secret.key, which no node reports. The admin client
// derives a proof from a token that a broker has described, and adds it to a DescribeConfigs request. The controller responds only with whether its own
// secret yields the same proof. It need not know the token, so the check works before the metadata is copied.
//
//kvorum:pure
package tokenproof

import (
	"crypto/hmac"
	"crypto/sha512"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/owntag"
)

// Proof is a 64-byte digest of a token's HMAC, followed by the token ID. Unlike the HMAC, it cannot be used to authenticate.
type Proof []byte

// New returns the proof for a token.
func New(tokenID string, tokenHMAC []byte) Proof {
	return append(image.TokenHMAC(tokenHMAC, "kvorum token secret check"), tokenID...)
}

// AddTo adds the proof to a request, unless the proof is nil.
func (p Proof) AddTo(req *kmsg.DescribeConfigsRequest) {
	if p != nil {
		req.UnknownTags.Set(owntag.TokenProof, p)
	}
}

// Requested returns the proof in a request, or nil if the request has no well-formed proof.
func Requested(req *kmsg.DescribeConfigsRequest) Proof {
	if p, _ := protocol.Tagged(&req.UnknownTags, owntag.TokenProof); len(p) > sha512.Size {
		return p
	}
	return nil
}

// Respond records in resp whether secret yields the proof.
func (p Proof) Respond(resp *kmsg.DescribeConfigsResponse, secret []byte) {
	id, result := string(p[sha512.Size:]), byte(0)
	if hmac.Equal(p, New(id, image.TokenHMAC(secret, id))) {
		result = 1
	}
	resp.UnknownTags.Set(owntag.TokenProof, []byte{result})
}

// Result is the outcome of the check on one node.
type Result uint8

// The results. Brokers and Apache Kafka ignore a proof.
const (
	NotCompared Result = iota
	Same
	Different
)

// ResultOf returns the result in a response.
func ResultOf(resp *kmsg.DescribeConfigsResponse) Result {
	switch value, _ := protocol.Tagged(&resp.UnknownTags, owntag.TokenProof); {
	case len(value) != 1:
		return NotCompared
	case value[0] == 1:
		return Same
	}
	return Different
}
