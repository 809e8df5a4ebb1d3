package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

func TestGroupCoordinatorListsOffsetsWithoutDescribePermission(t *testing.T) {
	allowed := nodesOnly()
	w := newFixture(t, func(cfg *Config) { cfg.Authorizer = allowed })
	w.publish(topic("a"), partition("a", 0, self))
	expect := func(client string, want errcode.Code) {
		t.Helper()
		req := listOf("a", -1)
		req.ReplicaID = -1
		if got := code(sendAs[*kmsg.ListOffsetsResponse](w, "CLIENTS", client, 7, req).Topics[0].Partitions[0].ErrorCode); got != want {
			t.Errorf("%s got %v, want %v", client, got, want)
		}
	}
	expect("broker-2-groups", errcode.None)
	expect("client", errcode.TopicAuthorizationFailed)
	allowed.set()
	expect("broker-2-groups", errcode.TopicAuthorizationFailed)
}
