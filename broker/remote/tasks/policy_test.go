package tasks_test

import (
	"testing"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/tasks"
	"kvorum/broker/storage"
)

func TestRemoteSegmentsExpireOnlyUnderADeletePolicyWithoutAHold(t *testing.T) {
	unlimited := core.Policy{RetentionMs: -1, RetentionBytes: -1}
	for _, c := range []struct {
		deletes, held bool
		want          core.Policy
	}{
		{true, false, core.Policy{RetentionMs: 10, RetentionBytes: 20}},
		{false, false, unlimited},
		{true, true, unlimited},
	} {
		c.want.NeverDiscarded = !c.held
		if got := tasks.PolicyOf(storage.LogConfig{Tiered: true, RetentionMs: 10, RetentionBytes: 20, Delete: c.deletes, Held: c.held}); got != c.want {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
