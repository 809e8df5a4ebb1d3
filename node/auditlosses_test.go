package node_test

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kvorum/admin"
	"kvorum/admin/losses"
	"kvorum/config"
	"kvorum/protocol/loss"
	"kvorum/security/login"
)

func TestAuditEventsThatAreDroppedJustBeforeAShutdownAreRecorded(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
	defer cancel()
	cfg := combined(t, "kvorum.audit.file="+filepath.Join(t.TempDir(), "audit.jsonl"), "authorizer.class.name="+config.StandardAuthorizer,
		"allow.everyone.if.no.acl.found=true", "listeners=CLIENTS://127.0.0.1:0,PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
		"listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT", "sasl.enabled.mechanisms=PLAIN",
		`listener.name.clients.plain.sasl.jaas.config=PlainLoginModule required user_ops="secret";`)
	asUser := kgo.SASL(plain.Auth{User: "ops", Pass: "secret"}.AsMechanism())
	address, stop := run(t, cfg)
	operator := kadm.NewClient(client(t, address, asUser))
	denial := kadm.NewACLs().Deny("User:ops").DenyHosts().Topics("secret").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpAll)
	if created, err := operator.CreateACLs(ctx, denial); err != nil || created[0].Err != nil {
		t.Fatal(created, err)
	}
	for i := range 3000 { // The audit log admits a burst of 1000 denials.
		if _, err := operator.ListTopics(ctx, fmt.Sprint("secret-", i)); ctx.Err() != nil {
			t.Fatal(err)
		}
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	address, _ = run(t, cfg)
	security, err := login.FromProperties(map[string]string{
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.jaas.config": `PlainLoginModule required username="ops" password="secret";`,
	})
	if err != nil {
		t.Fatal(err)
	}
	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{address}, Timeout: testTimeout, Security: security})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if all, err := losses.List(ctx, c); err != nil || len(all) == 0 || all[0].Cause != loss.AuditEvents {
		t.Errorf("after the restart, the losses are %+v, %v", all, err)
	}
}
