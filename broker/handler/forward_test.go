package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/listener"
	"kvorum/protocol"
)

// TestCreatesOthers checks that only CreateTopics requests for other topics may be pipelined after a CreateTopics request.
func TestCreatesOthers(t *testing.T) {
	create := func(names ...string) *kmsg.CreateTopicsRequest {
		req := kmsg.NewPtrCreateTopicsRequest()
		for _, name := range names {
			req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{Topic: name})
		}
		return req
	}
	others := createsOthers(create("a", "b", "c.d"))
	for _, c := range []struct {
		next kmsg.Request
		want bool
	}{
		{create("c", "d"), true},
		{create(), true},
		{create("c", "b"), false},
		{create("c_d"), false},
		{kmsg.NewPtrDeleteTopicsRequest(), false},
		{kmsg.NewPtrMetadataRequest(), false},
	} {
		if got := others(&listener.Request{Request: &protocol.Request{Body: c.next}}); got != c.want {
			t.Errorf("%s %+v may be pipelined: got %t, want %t", kmsg.NameForKey(c.next.Key()), c.next, got, c.want)
		}
	}
}
