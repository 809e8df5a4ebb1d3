package group

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/protocol/errcode"
)

// A subscription or an assignment may be as large as the topic's maximum batch size, which is 1 MiB by default.
func TestLargeSubscriptions(t *testing.T) {
	for _, c := range []struct {
		limit, bytes int
		want         errcode.Code
	}{{10 << 20, 5_000_000, errcode.None}, {1 << 20, 2_000_000, errcode.InvalidRequest}} {
		synctest.Test(t, func(t *testing.T) {
			ctx := context.Background()
			m := memlog.New(t)
			m.MaxBytes = c.limit
			g := newGroups(t, m)
			synctest.Wait()
			q := joinRequest("g", "")
			q.Protocols[0].Metadata = make([]byte, c.bytes)
			j := g.JoinGroup(ctx, testClient, q)
			if errcode.Code(j.ErrorCode) == errcode.MemberIDRequired {
				q.MemberID = j.MemberID
				j = g.JoinGroup(ctx, testClient, q)
			}
			if errcode.Code(j.ErrorCode) != c.want {
				t.Fatalf("join with %d bytes and a limit of %d: unexpected result %v", c.bytes, c.limit, errcode.Code(j.ErrorCode))
			}
			if c.want == errcode.None {
				s := kmsg.NewPtrSyncGroupRequest()
				s.Version, s.Group, s.MemberID, s.Generation = 5, "g", j.MemberID, j.Generation
				s.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: j.MemberID, MemberAssignment: make([]byte, c.bytes)}}
				if a := g.SyncGroup(ctx, testClient, s); a.ErrorCode != 0 || len(a.MemberAssignment) != c.bytes {
					t.Errorf("sync: %v with %d bytes", errcode.Code(a.ErrorCode), len(a.MemberAssignment))
				}
			}
			g.Close()
		})
	}
}
