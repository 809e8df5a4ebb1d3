package main

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/protocol"
)

// commit commits an offset in partition 0, even beyond the end of the log.
func (s site) commit(group, topic string, offset int64) {
	s.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.address))
	if err == nil {
		defer client.Close()
		err = kadm.NewClient(client).CommitAllOffsets(s.t.Context(), group, kadm.Offsets{topic: {0: {Topic: topic, At: offset, LeaderEpoch: -1}}})
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func TestMirrorVerifyChecksCurrentGroupOffsets(t *testing.T) {
	t.Parallel()
	source, destination := kvorumtest.StartCluster(t, 1, kvorumtest.Topics(kvorumtest.Topic{Name: "orders"})), kvorumtest.StartCluster(t, 1)
	east, west := site{t, source.Bootstrap}, site{t, destination.Bootstrap}
	east.mustProduce("orders", "abcd")
	east.commit("billing", "orders", 1)
	east.startShareGroup("workers", "orders", 1)
	west.expect(exit.OK, "mirror create m --topics .* --source "+east.address)
	west.await(exit.OK, "mirror verify m", "4 records are identical")

	west.expect(exit.OK, "mirror pause m")
	west.expect(exit.Failure, "mirror verify m", "the mirror is paused", "--topics")
	west.expect(exit.OK, "mirror verify m --topics orders")
	west.expect(exit.OK, "mirror resume m")
	fault := source.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.ListGroups}, Error: kerr.UnknownServerError})
	west.expect(exit.Failure, "mirror verify m", "the synchronization failed")
	fault.Remove()
	east.commit("billing", "orders", 9)
	west.await(exit.Unhealthy, "mirror verify m", "beyond the end of the log")
	east.commit("billing", "orders", 2)
	west.expect(exit.OK, "mirror verify m")

	// If the command cannot request a synchronization, it waits for the new coordinator's periodic ones.
	west.commit("billing", "orders", 3)
	destination.Stop(1)
	if err := destination.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	fault = destination.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Key(protocol.KeySyncMirror)}, DropRequest: true})
	west.expect(exit.Unhealthy, "mirror verify m", `Group "billing"`, "further ahead")
	fault.Remove()

	// A consumer continues at the source after the promotion.
	west.expect(exit.OK, "mirror promote m --allow-active-groups")
	west.expect(exit.OK, "mirror verify m")
	east.startShareGroup("workers", "orders", 2)
	west.expect(exit.Unhealthy, "mirror verify m", `"workers" has reached offset 2 of orders-0 only at the source`)
	east.commit("billing", "orders", 4)
	west.expect(exit.Unhealthy, "mirror verify m", `"billing" has reached offset 4 of orders-0 only at the source`)
}
