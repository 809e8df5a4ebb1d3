package protocol

import (
	"encoding/binary"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// TestElementLimits checks that the limits of Apache Kafka 4.4's decoders are accepted, and that one more element is rejected.
func TestElementLimits(t *testing.T) {
	names := func(n int) []byte { // Metadata v1 with n empty topic names
		return append(binary.BigEndian.AppendUint32(nil, uint32(n)), make([]byte, 2*n)...)
	}
	compact := func(n int) []byte { // Metadata v9 with n topics, each with an empty name and no tags
		body := binary.AppendUvarint(nil, uint64(n)+1)
		for range n {
			body = append(body, 1, 0)
		}
		return append(body, 0, 0, 0, 0)
	}
	tags := func(n int) []byte { // ApiVersions v3 with n empty unknown tags
		body := binary.AppendUvarint([]byte{1, 1}, uint64(n))
		for range n {
			body = append(body, 100, 0)
		}
		return body
	}
	for _, tc := range []struct {
		name    string
		key     Key
		version int16
		body    func(int) []byte
		limit   int
	}{
		{"array", 3, 1, names, MaxElements},
		{"compact array", 3, 9, compact, MaxElements},
		{"tagged fields", 18, 3, tags, maxTags},
	} {
		api, _ := Lookup(tc.key)
		for more, ok := range []bool{true, false} {
			if _, err := check(api.shapes[tc.version], api.structSize, tc.body(tc.limit+more)); (err == nil) != ok {
				t.Errorf("%s with %d elements: got error %v", tc.name, tc.limit+more, err)
			}
		}
	}
}

// TestOversizeResponseBecomesError checks that a response with an oversized array, at any depth, is replaced with an error response.
func TestOversizeResponseBecomesError(t *testing.T) {
	groups := kmsg.NewPtrListGroupsResponse()
	groups.Groups = make([]kmsg.ListGroupsResponseGroup, MaxElements+1)
	acls := kmsg.NewPtrDescribeACLsResponse()
	acls.Version = 2
	acls.Resources = []kmsg.DescribeACLsResponseResource{{}, {ACLs: make([]kmsg.DescribeACLsResponseResourceACL, MaxElements+1)}}
	for _, body := range []kmsg.Response{groups, acls} {
		got := body.RequestKind().ResponseKind()
		if _, err := ReadResponse(AppendResponse(nil, 1, body)[4:], got); err != nil {
			t.Fatal(err)
		}
		switch got := got.(type) {
		case *kmsg.ListGroupsResponse:
			if errcode.Code(got.ErrorCode) != errcode.InvalidRequest || len(got.Groups) > 0 {
				t.Errorf("got %d groups and %s, want no groups and INVALID_REQUEST", len(got.Groups), errcode.Code(got.ErrorCode))
			}
		case *kmsg.DescribeACLsResponse:
			if errcode.Code(got.ErrorCode) != errcode.InvalidRequest || len(got.Resources) > 0 || got.ErrorMessage == nil {
				t.Errorf("got %d resources and %s, want no resources and INVALID_REQUEST with a message", len(got.Resources), errcode.Code(got.ErrorCode))
			}
		}
	}
	groups.Groups = groups.Groups[1:]
	if oversizeResponse(groups) != nil {
		t.Errorf("a response with %d groups was rejected", len(groups.Groups))
	}
}
