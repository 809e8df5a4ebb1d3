package metadatalog_test

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/describe"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// maxUnconfigured is the value that package describe must use.
const maxUnconfigured = 50_000

func TestRepeatedGroupsCountTowardsTheLimit(t *testing.T) {
	group := kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceType(image.ResourceGroup), ResourceName: "g", ConfigNames: []string{"x"}}
	req := &kmsg.DescribeConfigsRequest{Resources: slices.Repeat([]kmsg.DescribeConfigsRequestResource{group}, maxUnconfigured+1)}
	last := describe.Configs(image.Empty(), describe.Node{May: func(int8, string) bool { return true }}, req).Resources[maxUnconfigured-1:]
	if last[0].ErrorCode != 0 || errcode.Code(last[1].ErrorCode) != errcode.InvalidRequest {
		t.Errorf("got %+v", last)
	}
}
