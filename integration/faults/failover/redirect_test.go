//go:build processes && linux

package failover

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

const redirectingMessage = "redirecting clients to other brokers"

// TestFailedBrokerRedirectsClients checks that a broker that is isolated or has a stalled disk ends a pending write, that clients with default
// configs resume during the fault, and that an operator can still diagnose the broker.
func TestFailedBrokerRedirectsClients(t *testing.T) {
	testbeds := newPool(t, 2)
	defer testbeds.wait()
	for _, f := range selectedFaults(t, reference, "isolate", "stall") {
		testbeds.run(f.name, func(t *testing.T) {
			b, inject := startTestbed(t, kvorum, reference), f.inject
			var victim *machine
			f.inject = func(b *testbed, at target) {
				victim = at.broker
				inject(b, at)
				b.requireEarlyFailure(at.broker)
			}
			o, errs := b.measureApplications([]application{franzApplication, saramaApplication}, f, 0, time.Minute)
			if t.Log(o, errs); len(o.stalled) > 0 {
				t.Error("the applications did not resume during the fault")
			}
			health, _ := b.deployment.Run(t.Context(), "kvorum cluster health --timeout 8s --command-config admin.properties -b "+victim.client)
			if cause := map[string]string{"isolate": "cannot reach broker", "stall": "is stalled"}[f.name]; !strings.Contains(health, cause) {
				t.Errorf("the health check through the failed broker does not report %q:\n%s", cause, health)
			}
			if f.name == "stall" { // Commands avoid an isolated broker, because it is fenced.
				b.requireCurrentEndOffset(victim)
			}
		})
	}
}

// TestListsAcrossAStall checks that a list that waits for a stalled coordinator is complete or fails, and that later lists succeed during the stall.
func TestListsAcrossAStall(t *testing.T) {
	testtier.Soak(t)
	b := startTestbed(t, kvorum, reference)
	complete := func(out string) bool { return strings.Count(out, "\nt") == len(b.load.copiers) }
	stall(b, b.chooseTarget(false, 0))
	if out, err := b.command("transaction list", nil); err == nil && !complete(out) {
		t.Errorf("an incomplete list succeeded:\n%s", out)
	}
	b.WaitUntil("the list is complete", func() bool {
		out, err := b.command("transaction list", nil)
		return err == nil && complete(out)
	})
}

// TestMaintenanceDoesNotCountAStalledFollower uses an ISR of two, in which a demoted broker stays.
func TestMaintenanceDoesNotCountAStalledFollower(t *testing.T) {
	testtier.Soak(t)
	b := startTestbed(t, kvorum, reference)
	stalled := b.chooseTarget(false, 0)
	follower := stalled.broker
	leader := without(b.brokers, follower)[0]
	for _, line := range []string{"topic create pair -p 1 -c min.insync.replicas=1", fmt.Sprintf("partitions move pair-0=%d,%d", leader.id, follower.id)} {
		if out, err := b.command(line, nil); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	leaderIsAlone := func() bool {
		var status struct{ Alone []string }
		out, _ := b.command(fmt.Sprintf("cluster maintenance status --broker %d -o json", leader.id), leader) // The broker is not drained.
		return json.NewDecoder(strings.NewReader(out)).Decode(&status) == nil && slices.Contains(status.Alone, "pair-0")
	}
	if leaderIsAlone() {
		t.Fatal("a healthy follower does not count")
	}
	stall(b, stalled)
	b.WaitUntil("the stalled follower does not count", leaderIsAlone)
	topics, err := kadm.NewClient(b.NewClient()).ListTopics(t.Context(), "pair")
	if p := topics["pair"].Partitions[0]; err != nil || len(p.ISR) != 2 {
		t.Fatalf("the follower counted until it left the ISR: %+v, %v", p, err)
	}
}

// requireEarlyFailure sends an acks=all write with a timeout of an hour to a broker that has just failed. The broker must fail the write or disconnect,
// and must then reject the next write.
func (b *testbed) requireEarlyFailure(m *machine) {
	ctx, cancel := context.WithTimeout(b.t.Context(), time.Minute)
	defer cancel()
	broker := b.NewClient(kgo.SeedBrokers(m.client), kgo.ProduceRequestTimeout(time.Hour), kgo.MaxVersions(kversion.V4_0_0())).SeedBrokers()[0]
	req := (&producer{id: -1, epoch: -1}).produceRequest(b.preferredBy(m, scratchTopic), -1, "record")
	req.TimeoutMillis = int32(time.Hour.Milliseconds())
	resp, err := broker.Request(ctx, req)
	if err == nil && errorCode(resp) != kerr.RequestTimedOut.Code && len(resp.(*kmsg.ProduceResponse).Brokers) == 0 {
		b.t.Errorf("got response %+v, want REQUEST_TIMED_OUT or the new leader", resp)
	}
	resp, err = broker.Request(ctx, req)
	if err != nil || errorCode(resp) != kerr.NotLeaderForPartition.Code {
		b.t.Fatalf("got response %+v and error %v, want NOT_LEADER_OR_FOLLOWER", resp, err)
	}
}

// requireCurrentEndOffset checks that a command sees a record that was written after its bootstrap broker had lost the partition.
func (b *testbed) requireCurrentEndOffset(replaced *machine) {
	at, end := b.preferredBy(replaced, scratchTopic), int64(0)
	client := b.NewClient(kgo.SeedBrokers(without(b.brokers, replaced)[0].client), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite())
	b.await("the new leader accepts a record", func(ctx context.Context, _ *kgo.Client) error {
		r, err := client.ProduceSync(ctx, &kgo.Record{Topic: at.topic, Partition: at.index}).First()
		end = r.Offset + 1
		return err
	})
	for range 8 { // The command looks up the leader on a random broker.
		out, err := b.command(fmt.Sprintf("topic trim %s --partitions %d --offset %d --dry-run -o json", at.topic, at.index, end), replaced)
		if err != nil || !strings.Contains(out, fmt.Sprintf(`"new_start": %d,`, end)) {
			b.t.Fatalf("the trim does not reach offset %d: %v\n%s", end, err, out)
		}
	}
}

// preferredBy returns a partition whose preferred leader is m.
func (b *testbed) preferredBy(m *machine, topic string) partition {
	for p, state := range b.leaders.snapshot() {
		if p.topic == topic && state.Replicas[0] == m.id {
			return p
		}
	}
	b.t.Fatalf("broker %d is not the preferred leader of any partition of %s", m.id, topic)
	return partition{}
}

// TestClientsWithOneBrokerAreRedirected checks the clients that prefer an open connection for their lookups. Their only bootstrap server, their only
// partition and their coordinators are on the broker that fails.
func TestClientsWithOneBrokerAreRedirected(t *testing.T) {
	testtier.Soak(t)
	for _, f := range selectedFaults(t, reference, "isolate-active", "stall-active") {
		t.Run(f.name, func(t *testing.T) {
			b := startTestbed(t, kvorum, reference)
			victim := b.chooseTarget(f.active, 0).broker
			others := without(b.brokers, victim)
			req := kmsg.NewPtrCreateTopicsRequest()
			req.Topics = []kmsg.CreateTopicsRequestTopic{{
				Topic: "single", NumPartitions: -1, ReplicationFactor: -1,
				ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{victim.id, others[0].id, others[1].id}}},
			}}
			_, err := req.RequestWith(t.Context(), b.NewClient())
			b.NoError(err)
			b.WaitUntil("the topic exists", func() bool { return b.leaders.count("single") == 1 })
			configs := "bootstrap.servers=" + victim.client
			o, errs := b.measureApplications([]application{
				{name: "java", start: startJava, topic: "single", configs: configs},
				{name: "librdkafka", start: startLibrdkafka, topic: "single", configs: configs},
			}, f, 0, 28*time.Second) // below the clients' request timeouts
			if t.Log(o); len(o.stalled) > 0 || len(errs) > 0 {
				t.Errorf("the applications did not resume during the fault, or received errors: %v", errs)
			}
		})
	}
}

// TestOnlySurvivorServesAgain checks that a consumer that was redirected in vain returns to the only broker that is left.
func TestOnlySurvivorServesAgain(t *testing.T) {
	testtier.Soak(t)
	b := startTestbed(t, kvorum, reference)
	survivor := b.brokers[0]
	p := b.preferredBy(survivor, cluster.Topic)
	vanish(b, target{victims: b.machines[1:]})
	b.WaitUntil("the broker redirects clients", func() bool { return bytes.Contains(b.readLog(survivor), []byte(redirectingMessage)) })
	start := map[string]map[int32]kgo.Offset{p.topic: {p.index: kgo.NewOffset().AtStart()}}
	ctx, cancel := context.WithTimeout(t.Context(), recoveryTimeout)
	defer cancel()
	cluster.Consume(ctx, t, b.NewClient(kgo.SeedBrokers(survivor.client), kgo.ConsumePartitions(start)), 1)
}

// TestBusyDiskRedirectsNoClient blocks a disk repeatedly, each time for longer than the lease but not for the stall timeout.
func TestBusyDiskRedirectsNoClient(t *testing.T) {
	testtier.Soak(t)
	b := startTestbed(t, kvorum, reference)
	for _, active := range []bool{false, true} {
		at := b.chooseTarget(active, 0)
		for range 4 {
			stall(b, at)
			time.Sleep(2500 * time.Millisecond)
			at.broker.image.Thaw()
			time.Sleep(500 * time.Millisecond)
		}
	}
	b.checkNotLogged(redirectingMessage)
}
