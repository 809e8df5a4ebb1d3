package protocol

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// tagIdentity is a tagged field of ApiVersions. It is empty in a request, and holds the node ID and the cluster ID in the response. KIP-1242 cannot
// replace it, because a node that skips that check, as every controller does, responds like the expected node.
const tagIdentity = 20017

// QueryIdentity asks the receiver of a request to identify itself. On a SASL listener, the receiver does so only after authentication.
func QueryIdentity(req *kmsg.ApiVersionsRequest) { req.UnknownTags.Set(tagIdentity, nil) }

// identify responds to QueryIdentity.
func (f *Features) identify(req *kmsg.ApiVersionsRequest, resp *kmsg.ApiVersionsResponse) {
	if _, queried := Tagged(&req.UnknownTags, tagIdentity); queried && f.ClusterID != "" {
		resp.UnknownTags.Set(tagIdentity, append(binary.BigEndian.AppendUint32(nil, uint32(f.NodeID)), f.ClusterID...))
	}
}

// IdentityIn returns the response to QueryIdentity. ok is false if the node runs Apache Kafka or an earlier release.
func IdentityIn(resp *kmsg.ApiVersionsResponse) (clusterID string, node kafka.NodeID, ok bool) {
	value, _ := Tagged(&resp.UnknownTags, tagIdentity)
	if len(value) <= 4 {
		return "", kafka.NoNode, false
	}
	return string(value[4:]), kafka.NodeID(binary.BigEndian.Uint32(value)), true
}
