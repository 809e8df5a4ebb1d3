package protocol

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/owntag"
)

// QueryIdentity asks the receiver of a request to identify itself. On a SASL listener, the receiver does so only after authentication.
func QueryIdentity(req *kmsg.ApiVersionsRequest) { req.UnknownTags.Set(owntag.Identity, nil) }

// identify responds to QueryIdentity.
func (f *Features) identify(req *kmsg.ApiVersionsRequest, resp *kmsg.ApiVersionsResponse) {
	if _, queried := Tagged(&req.UnknownTags, owntag.Identity); queried && f.ClusterID != "" {
		resp.UnknownTags.Set(owntag.Identity, append(binary.BigEndian.AppendUint32(nil, uint32(f.NodeID)), f.ClusterID...))
	}
}

// IdentityIn returns the response to QueryIdentity. ok is false if the node runs Apache Kafka.
func IdentityIn(resp *kmsg.ApiVersionsResponse) (clusterID string, node kafka.NodeID, ok bool) {
	value, _ := Tagged(&resp.UnknownTags, owntag.Identity)
	if len(value) <= 4 {
		return "", kafka.NoNode, false
	}
	return string(value[4:]), kafka.NodeID(binary.BigEndian.Uint32(value)), true
}
