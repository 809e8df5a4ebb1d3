package protocol

import (
	"encoding/binary"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/owntag"
)

// QueryOwnRequests adds owntag.OwnRequests to the tagged fields of a request.
func QueryOwnRequests(request *kmsg.Tags) { request.Set(owntag.OwnRequests, nil) }

// ListOwnRequests adds owntag.OwnRequests to a response if its request has it. Apache Kafka's keys in served are skipped.
func ListOwnRequests(request, response *kmsg.Tags, served iter.Seq[Key]) {
	if _, queried := Tagged(request, owntag.OwnRequests); !queried {
		return
	}
	var value []byte
	for _, k := range slices.Sorted(served) {
		if k >= FirstOwnKey {
			value = binary.BigEndian.AppendUint16(value, uint16(k))
		}
	}
	response.Set(owntag.OwnRequests, value)
}

// ServesOwnRequest reports whether the tagged fields of a response list k.
func ServesOwnRequest(response *kmsg.Tags, k Key) bool {
	value, _ := Tagged(response, owntag.OwnRequests)
	for ; len(value) >= 2; value = value[2:] {
		if Key(binary.BigEndian.Uint16(value)) == k {
			return true
		}
	}
	return false
}
