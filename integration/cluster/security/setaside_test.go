//go:build processes

package security

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/setaside"
	"kvorum/integration/kit/cluster"
)

// TestSetAsideRecords loses acknowledged records by an unclean election on the reference cluster. It then finds, exports
// and deletes them through the profile, and checks the ACLs that these commands require.
func TestSetAsideRecords(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	d := cluster.StartReference(ctx, t)
	d.Must(ctx, "kvorum topic create payments --partitions 1 --replicas 2 -c min.insync.replicas=1")
	d.Must(ctx, "seq 1 10 | kvorum topic produce payments")
	topics, err := kadm.NewClient(d.NewClient()).ListTopics(ctx, "payments")
	if err != nil {
		t.Fatal(err)
	}
	replicas := topics["payments"].Partitions[0].Replicas
	leader, follower := d.Brokers[replicas[0]-1], d.Brokers[replicas[1]-1]
	follower.Stop(t)
	d.Must(ctx, "seq 11 20 | kvorum topic produce payments")
	leader.Stop(t)
	follower.Start(t)
	d.Await(ctx, "kvorum partitions elect --unclean --topics payments; kvorum topic consume payments -o :end -f '<%v>' --timeout 2s", "<10>")
	leader.Start(t)
	d.Await(ctx, "kvorum cluster health", "committed records were removed from the log and set aside")
	const logged = `level=ERROR msg="committed records are missing from the leader's log and were set aside`
	if log, err := os.ReadFile(leader.Process().Log()); !strings.Contains(string(log), logged) {
		t.Errorf("the log of %s lacks the error (%v)", leader, err)
	}

	var copies []setaside.Entry
	if err := json.Unmarshal([]byte(d.Must(ctx, "kvorum partitions set-aside list payments -o json")), &copies); err != nil {
		t.Fatal(err)
	}
	if len(copies) != 1 || copies[0].Broker != leader.ID || !copies[0].Committed || copies[0].StartOffset != 10 || copies[0].EndOffset != 20 {
		t.Fatalf("unexpected set-aside copies: %+v", copies)
	}
	export := fmt.Sprintf("kvorum partitions set-aside export %s -f '%%v '", copies[0].ID)
	remove := "kvorum partitions set-aside delete " + copies[0].ID

	d.Must(ctx, "(umask 077; echo auditor-secret > password); kvorum user create auditor --password file:password")
	auditor := " -X user=auditor -X pass=file:password"
	denied := func(line, want string) {
		t.Helper()
		if out, err := d.Run(ctx, line); err == nil || !strings.Contains(out, want) {
			t.Fatalf("%s: want an error with %q, got %v:\n%s", line, want, err, out)
		}
	}
	denied(export+auditor, "no broker lists")
	d.Must(ctx, "kvorum acl create --allow User:auditor --operation describe topic:payments")
	denied(export+auditor, "not authorized to READ")
	d.Must(ctx, "kvorum acl create --allow User:auditor --operation read topic:payments")
	denied(remove+" --yes"+auditor, "not authorized to DELETE")
	denied(remove, "no changes made")
	d.Must(ctx, remove+" --dry-run")
	if got := d.Must(ctx, export+auditor); got != "11 12 13 14 15 16 17 18 19 20 " {
		t.Fatalf("exported %q", got)
	}
	const format = ` -f '%k{base64} %v{base64}\n'`
	d.Must(ctx, "kvorum topic create recovered --partitions 1")
	d.Must(ctx, "kvorum partitions set-aside export "+copies[0].ID+format+" | kvorum topic produce recovered"+format)
	if got := d.Must(ctx, "kvorum topic consume recovered -o :end -f '%v '"); got != "11 12 13 14 15 16 17 18 19 20 " {
		t.Fatalf("produced again: %q", got)
	}
	d.Must(ctx, "kvorum topic delete payments")
	denied(export+auditor, "also needs ALTER on the cluster")
	d.Must(ctx, remove+" --yes")
	denied("kvorum cluster health", "an unclean election gave up replicas")
	d.Must(ctx, "kvorum cluster losses clear --all --yes")
	d.AwaitHealthy(ctx)
}
