package quorum

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testtier"
)

// TestAdminResultsAcrossElections forces controller elections while clients send requests that would fail if they were executed twice. The brokers stay up
// and the clients do not retry, so every second attempt comes from a broker.
func TestAdminResultsAcrossElections(t *testing.T) {
	testtier.Processes(t)
	ctx := t.Context()
	d := cluster.FormatSixProcesses(ctx, t, cluster.Binary(t))
	for _, n := range d.Nodes {
		n.AddProperties(t, map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"})
	}
	d.Start(ctx)
	var (
		clients sync.WaitGroup
		cycles  atomic.Int64
		stop    atomic.Bool
	)
	defer clients.Wait()
	defer stop.Store(true)
	for client := range 4 {
		admin := kadm.NewClient(d.NewClient(kgo.RequestRetries(0)))
		clients.Go(func() {
			for i := 0; !stop.Load() && !t.Failed(); i++ {
				if err := createAndDelete(ctx, admin, fmt.Sprintf("client-%d-%d", client, i)); err != nil {
					t.Error(err)
				}
				cycles.Add(1)
			}
		})
	}
	awaitProgress := func() {
		want := cycles.Load() + 8
		d.WaitUntil("the requests complete", func() bool { return cycles.Load() >= want || t.Failed() })
	}
	rounds := cluster.EnvInt(t, "KVORUM_ROUNDS", 4)
	for round := 0; round < rounds && !t.Failed(); round++ {
		active := d.ActiveController(ctx)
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
		awaitProgress()
	}
	t.Logf("%d cycles of requests across %d elections", cycles.Load(), cluster.Logged(t, `msg="active controller of epoch`, d.Controllers...)-1)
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
