//go:build processes

package security

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kvorum/integration/kit/cluster"
)

// TestDroppedAuditEventsFailHealthUntilCleared floods a broker with a user's rejected changes, which the active controller audits too.
func TestDroppedAuditEventsFailHealthUntilCleared(t *testing.T) {
	t.Parallel()
	binary := cluster.Binary(t) // The build must not use up the timeout.
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	d := cluster.FormatSixProcesses(ctx, t, binary)
	for _, n := range d.Nodes {
		n.AddProperties(t, map[string]string{"kvorum.audit.file": filepath.Join(n.Dir, "audit.jsonl")})
	}
	var address string
	for _, b := range d.Brokers {
		address = addUserListener(t, b)
	}
	d.Start(ctx)
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.SASL(plain.Auth{User: "ops", Pass: "secret"}.AsMechanism()))
	d.NoError(err)
	defer client.Close()
	admin, active, sent := kadm.NewClient(client), d.ActiveController(ctx), 0
	d.NoError(cluster.Until(ctx, 3*time.Minute, func(ctx context.Context) error {
		for range 2000 {
			sent++
			if _, err := admin.CreateTopics(ctx, 1, 99, nil, fmt.Sprint("rejected-", sent)); err != nil {
				return err
			}
		}
		if out, _ := d.Run(ctx, "kvorum cluster losses list"); !strings.Contains(out, fmt.Sprintf("node %d ", active.ID)) {
			return fmt.Errorf("the losses lack %s:\n%s", active, out)
		}
		return nil
	}))
	active.Stop(t)
	active.Start(t)
	d.Await(ctx, "kvorum cluster health || true", "audit events were dropped")
	d.Await(ctx, "kvorum cluster losses clear --all --yes && kvorum cluster health && echo passed", "passed")
}

// addUserListener gives a broker a SASL listener, because the events of anonymous clients are summarized instead of dropped.
func addUserListener(t *testing.T, b *cluster.Node) (address string) {
	host, _, _ := net.SplitHostPort(b.Client)
	free, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		t.Fatal(err)
	}
	defer free.Close()
	address = free.Addr().String()
	listeners := "PLAINTEXT://" + b.Client + ",USERS://" + address
	b.AddProperties(t, map[string]string{
		"listeners": listeners, "advertised.listeners": listeners, "sasl.enabled.mechanisms": "PLAIN",
		"listener.security.protocol.map":             "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,USERS:SASL_PLAINTEXT",
		"listener.name.users.plain.sasl.jaas.config": `PlainLoginModule required user_ops="secret";`,
	})
	return address
}
