//go:build processes

package security

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/integration/kit/cluster"
)

// TestAuthenticationWithoutController checks authentication while no controller is reachable. A broker accepts SCRAM users only for
// kvorum.serve.without.quorum.logins.max.ms, but always accepts super users. When a controller returns, the broker accepts all users again.
// It runs alone, because its limit is only two seconds.
func TestAuthenticationWithoutController(t *testing.T) {
	w := startCluster(t)
	properties := w.security.Properties()
	properties["kvorum.serve.without.quorum.logins.max.ms"] = "2000"
	b := w.quorum.StartKvorumBrokers(w.ctx, t, 1, properties)[0]
	client := func(user, password string) *kgo.Client {
		login := scram.Auth{User: user, Pass: password}.AsSha512Mechanism()
		return cluster.NewClient(t, kgo.SeedBrokers(b.Client), kgo.DialTLSConfig(w.security.TLS), kgo.SASL(login))
	}
	authenticate := func(user, password string) error { return client(user, password).Ping(w.ctx) }
	const user, password = "orders", "secret"
	created, err := kadm.NewClient(client(cluster.SecuredUser, cluster.SecuredPassword)).AlterUserSCRAMs(w.ctx, nil,
		[]kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}})
	if err != nil || created.Error() != nil {
		t.Fatal(err, created.Error())
	}
	if err := authenticate(user, password); err != nil {
		t.Fatal(err)
	}
	w.controller.Kill()
	cluster.WaitUntil(t, "the user is rejected and the log gives the reason", func() bool {
		return authenticate(user, password) != nil && lines(t, b.Process().Log(), "this broker's SCRAM credentials and delegation tokens are stale") > 0
	})
	if err := authenticate(cluster.SecuredUser, cluster.SecuredPassword); err != nil {
		t.Errorf("the super user was rejected: %v", err)
	}
	w.controller.Start(t)
	cluster.WaitUntil(t, "the user is accepted again", func() bool { return authenticate(user, password) == nil })
	for _, n := range []*cluster.Node{b, w.controller} {
		if log := n.Process().Log(); lines(t, log, cluster.SecuredPassword) > 0 {
			t.Errorf("%s contains a password", log)
		}
	}
}
