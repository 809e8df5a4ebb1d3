package protocol

import (
	"encoding/binary"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TagOwnRequests is a tagged field of ApiVersions and DescribeQuorum. If a request has it, the response has it too and
// lists the keys of kvorum's own requests that the listener (ApiVersions) or the active controller (DescribeQuorum)
// serves, with 2 bytes each. Apache Kafka and earlier releases ignore it. A client checks the list first because a node
// closes the connection on an unknown key, which the client could not distinguish from a failure.
const TagOwnRequests = 20003

// QueryOwnRequests adds TagOwnRequests to the tagged fields of a request.
func QueryOwnRequests(request *kmsg.Tags) { request.Set(TagOwnRequests, nil) }

// ListOwnRequests adds TagOwnRequests to a response if its request has it. Apache Kafka's keys in served are skipped.
func ListOwnRequests(request, response *kmsg.Tags, served iter.Seq[Key]) {
	if _, queried := Tagged(request, TagOwnRequests); !queried {
		return
	}
	var value []byte
	for _, k := range slices.Sorted(served) {
		if k >= FirstOwnKey {
			value = binary.BigEndian.AppendUint16(value, uint16(k))
		}
	}
	response.Set(TagOwnRequests, value)
}

// ServesOwnRequest reports whether the tagged fields of a response list k.
func ServesOwnRequest(response *kmsg.Tags, k Key) bool {
	value, _ := Tagged(response, TagOwnRequests)
	for ; len(value) >= 2; value = value[2:] {
		if Key(binary.BigEndian.Uint16(value)) == k {
			return true
		}
	}
	return false
}
