//go:build processes

package security

import (
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
)

// TestDeniedRecoveryFails checks that brokers that deny RecoverQuorum are not mistaken for Apache Kafka brokers, which give no promises.
func TestDeniedRecoveryFails(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	d := cluster.FormatReference(ctx, t, cluster.Binary(t), nil)
	d.Start(ctx)
	d.Must(ctx, "echo a-long-password > password && kvorum user create orders --password file:password && kvorum quorum backup backup")
	const asUser = " -X user=orders -X pass=file:password"
	for _, n := range d.Nodes {
		d.Await(ctx, "kvorum topic list -b "+n.Client+asUser, "")
	}
	for _, verb := range []string{"plan backup", "execute backup --take backup --lost 1,2,3 --to new", "abort AAAAAAAAAAAAAAAAAAAAAg"} {
		if out, err := d.Run(ctx, "kvorum quorum recover "+verb+asUser); err == nil || !strings.Contains(out+err.Error(), "denied the recovery request") {
			t.Errorf("%s: %v\n%s", verb, err, out)
		}
	}
}
