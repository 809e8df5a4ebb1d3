package group

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/statelog/memlog"
)

// The heartbeat interval depends on the number of members across all groups and partitions of the broker. It decreases when the broker coordinates
// fewer members.
func TestMembersOfAllPartitionsCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := memlog.New(t), memlog.New(t)
		g := newGroups(t, first)
		g.SetPartitions(2)
		l := second.Lead()
		g.Elect(1, l.Epoch, l)
		synctest.Wait()
		beat := func(id string, member int, epoch int32) *kmsg.ConsumerGroupHeartbeatResponse {
			q := newTestConsumer(member, []string{"orders"}).q
			q.Group, q.MemberEpoch = id, epoch
			a := g.ConsumerGroupHeartbeat(context.Background(), testClient, q)
			if a.ErrorCode != 0 {
				t.Fatalf("%s: %d %s", id, a.ErrorCode, *a.ErrorMessage)
			}
			return a
		}
		groups := [2]string{}
		for i := 0; groups[0] == "" || groups[1] == ""; i++ {
			id := fmt.Sprint("group-", i)
			if p, err := g.PartitionOf(id); err == nil {
				groups[p] = id
			}
		}
		for _, id := range groups {
			for member := range 600 {
				beat(id, member, 0)
			}
		}
		checkInterval := func(when string, want int32) {
			t.Helper()
			beat(groups[0], 0, 0) // triggers a member count
			synctest.Wait()
			if a := beat(groups[0], 0, 0); a.HeartbeatIntervalMillis != want {
				t.Errorf("%s: got heartbeat interval %d ms, want %d", when, a.HeartbeatIntervalMillis, want)
			}
		}
		time.Sleep(memberCountInterval)
		checkInterval("1,200 members", 2000)
		g.Resign(1, l.Epoch)
		time.Sleep(memberCountInterval)
		checkInterval("600 members", 1000)
		l = second.Lead()
		g.Elect(1, l.Epoch, l)
		g.elect(first)
		synctest.Wait()
		checkInterval("after a failover", 2000)
	})
}
