package node_test

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin"
	"kvorum/admin/losses"
	"kvorum/config"
	"kvorum/protocol/loss"
)

func TestAuditEventsThatAreDroppedJustBeforeAShutdownAreRecorded(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
	defer cancel()
	cfg := combined(t, "kvorum.audit.file="+filepath.Join(t.TempDir(), "audit.jsonl"), "authorizer.class.name="+config.StandardAuthorizer,
		"allow.everyone.if.no.acl.found=true")
	address, stop := run(t, cfg)
	operator := kadm.NewClient(client(t, address))
	denial := kadm.NewACLs().Deny("User:ANONYMOUS").DenyHosts().Topics("secret").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpAll)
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
	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{address}, Timeout: testTimeout})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if all, err := losses.List(ctx, c); err != nil || len(all) == 0 || all[0].Cause != loss.AuditEvents {
		t.Errorf("after the restart, the losses are %+v, %v", all, err)
	}
}
