//go:build processes

package quorum

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// TestAdminResultsAcrossElections forces controller elections while clients send requests that would fail if they were executed twice. The clients use a
// broker that stays up, and do not retry, so every second attempt comes from that broker.
func TestAdminResultsAcrossElections(t *testing.T) {
	ctx := t.Context()
	d := cluster.StartReference(ctx, t)
	var cycles atomic.Int64
	awaitProgress := func() {
		want := cycles.Load() + 8
		d.WaitUntil("the requests complete", func() bool { return cycles.Load() >= want || t.Failed() })
	}
	rounds := cluster.EnvInt(t, "KVORUM_ROUNDS", 4)
	for round := 0; round < rounds && !t.Failed(); round++ {
		active := d.ActiveController(ctx)
		stop := startAdminLoad(t, d, d.Nodes[int(active.ID)%len(d.Nodes)], &cycles)
		awaitProgress()
		if round%4 == 3 {
			active.Pause()
			awaitProgress()
			active.Resume()
		} else {
			active.Kill()
			awaitProgress()
			active.Start(t)
		}
		active.WaitReady(d.Context(ctx), t)
		stop()
	}
	t.Logf("%d cycles of requests across %d elections", cycles.Load(), cluster.Logged(t, `msg="active controller of epoch`, d.Controllers...)-1)
}

// startAdminLoad repeats createAndDelete on four clients that connect only to the given broker.
func startAdminLoad(t *testing.T, d *cluster.Deployment, broker *cluster.Node, cycles *atomic.Int64) (stop func()) {
	var clients sync.WaitGroup
	running, cancel := context.WithCancel(t.Context())
	t.Cleanup(clients.Wait)
	dial := d.NewClient().OptValue(kgo.Dialer).(func(ctx context.Context, network, address string) (net.Conn, error))
	for i := range 4 {
		admin := kadm.NewClient(d.NewClient(kgo.RequestRetries(0), kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
			return dial(ctx, network, broker.Client)
		})))
		clients.Go(func() {
			for ; running.Err() == nil && !t.Failed(); cycles.Add(1) {
				if err := createAndDelete(t.Context(), admin, fmt.Sprintf("client-%d-%d", i, cycles.Load())); err != nil {
					t.Error(err)
				}
			}
		})
	}
	return func() {
		cancel()
		clients.Wait()
	}
}

// createAndDelete creates, extends and deletes a topic, and creates and deletes an ACL for it.
func createAndDelete(ctx context.Context, admin *kadm.Client, name string) error {
	if created, err := admin.CreateTopic(ctx, 1, 1, nil, name); err != nil || len(created.Configs) == 0 {
		return fmt.Errorf("CreateTopics returned %+v: %w", created, err)
	}
	if extended, err := admin.UpdatePartitions(ctx, 2, name); err != nil || extended.Error() != nil {
		return fmt.Errorf("CreatePartitions returned %+v: %w", extended, err)
	}
	acl := kadm.NewACLs().Allow("User:alice").AllowHosts("*").Topics(name).Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
	if created, err := admin.CreateACLs(ctx, acl); err != nil || created[0].Err != nil {
		return fmt.Errorf("CreateAcls returned %+v: %w", created, err)
	}
	if deleted, err := admin.DeleteACLs(ctx, acl); err != nil || len(deleted[0].Deleted) != 1 {
		return fmt.Errorf("DeleteAcls returned %+v: %w", deleted, err)
	}
	if deleted, err := admin.DeleteTopic(ctx, name); err != nil {
		return fmt.Errorf("DeleteTopics returned %+v: %w", deleted, err)
	}
	return nil
}
