package protocol

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOnlyRepeatedMessagesAreDropped(t *testing.T) {
	repeated := kmsg.CreateTopicsResponseTopic{ErrorCode: 42, ErrorMessage: new(strings.Repeat("x", 1<<10))}
	topics := append(slices.Repeat([]kmsg.CreateTopicsResponseTopic{repeated}, 1000), kmsg.CreateTopicsResponseTopic{ErrorCode: 42, ErrorMessage: new("other")})
	DropRepeatedMessages(&kmsg.CreateTopicsResponse{Topics: topics})
	for i, topic := range topics {
		if want := i <= maxRepeatedMessages>>10 || i == 1000; topic.ErrorCode != 42 || (topic.ErrorMessage != nil) != want {
			t.Fatalf("result %d: got %+v, want a message: %t", i, topic, want)
		}
	}
}

func TestCostIncludesResultsAndRepeatedNames(t *testing.T) {
	for length, extra := range map[int]int{249: 0, ordinaryName + 100: 100} {
		req := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{
			{Topic: strings.Repeat("x", length), Partitions: make([]int32, 1000)}, {Topic: "t", Partitions: make([]int32, 1000)},
		}}
		if c, err := Check(AppendRequest(nil, 0, nil, req)[4:]); err != nil || c.Cost != 2002*costElement+1000*extra {
			t.Errorf("name of %d bytes: got cost %d and error %v", length, c.Cost, err)
		}
	}
}
