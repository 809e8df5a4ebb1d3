package core

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/quorum/controller"
)

func TestWallClockDatesChangesButExpiresNothingAlone(t *testing.T) {
	const dayMs = 86_400_000
	c := newFaultCluster(t, "2")
	c.start(1, 2, withTokens)
	for i, aheadMs := range []int64{0, dayMs, -dayMs} {
		c.core.SetWallClock(aheadMs, c.now)
		c.run(1000)
		c.want(healthyLayout)
		token := c.reply(c.forwarded(byte(i+1), &kmsg.CreateDelegationTokenRequest{Version: 3})).Response.(*kmsg.CreateDelegationTokenResponse)
		if want, logged := c.now+aheadMs, c.core.committed().At().TimestampMs; token.IssueTimestamp != want || logged != want {
			t.Errorf("the token was issued at %d and logged at %d, want %d", token.IssueTimestamp, logged, want)
		}
		if d := controller.ExpireTokens(c.core.input(controller.Caller{})); len(d.Records) > 0 {
			t.Errorf("a jump of %d ms removes %d tokens", aheadMs, len(d.Records))
		}
	}
	c.core.SetWallClock(30*dayMs, c.now+30*dayMs)
	if d := controller.ExpireTokens(c.core.input(controller.Caller{})); len(d.Records) != 3 {
		t.Errorf("after a correction that another node confirms, %d tokens are removed, want 3", len(d.Records))
	}
	fastSinceStart := c.core.input(controller.Caller{})
	fastSinceStart.NowMs, fastSinceStart.PeerWallMs = c.now+30*dayMs, c.now-2*dayMs
	if d := controller.ExpireTokens(fastSinceStart); len(d.Records) > 0 {
		t.Errorf("a clock that has been fast since the start removes %d tokens", len(d.Records))
	}
}
