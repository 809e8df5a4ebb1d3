//go:build processes

package zookeeper

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
)

// throughProfiles runs the migration commands with -b and with profiles during dual write, while the brokers are in
// ZooKeeper mode.
func throughProfiles(ctx context.Context, t *testing.T, c *Cluster, q *cluster.Quorum) {
	t.Helper()
	dir := t.TempDir()
	secret := filepath.Join(dir, "secret")
	if err := os.WriteFile(secret, []byte(Secret), 0o600); err != nil {
		t.Fatal(err)
	}
	const advice = "or create the profile with --controllers"
	brokers, withSecret := " -b "+c.Brokers[0].Listener, " --password-encoder-secret-file "+secret
	unrelated := cluster.FormatSingleKvorum(ctx, t, nil)
	unrelated.StartReady(ctx, t)
	defer unrelated.Stop(t)
	for _, step := range []struct {
		line, want string
		fails      bool
	}{
		{"migrate plan" + brokers, "at " + c.Connect, false},
		{"migrate verify" + brokers, advice, true},
		{"migrate rollback" + brokers, advice, true},
		{"profile create test --controllers " + strings.Join(q.Addresses, ",") + brokers, "is now the current profile", false},
		{"migrate plan", "at " + c.Connect, false},
		{"migrate verify" + withSecret, "was not compared, which requires a delegation token", true},
		{"migrate verify --allow setting-withheld" + withSecret, "znodes compared", false},
		{"migrate rollback --profile test" + brokers, "No changes made", false},
		{"migrate finalize --execute", "in KRaft mode first", true},
		{"profile create unrelated --controllers " + unrelated.ControllerListener + " -b " + unrelated.Bootstrap, "unrelated", false},
		{"migrate rollback --profile unrelated" + brokers, "it belongs to cluster", true},
	} {
		cmd := exec.CommandContext(ctx, cluster.Binary(t), strings.Fields(step.line)...)
		cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+dir, "KVORUM_PROFILE=")
		if out, err := cmd.CombinedOutput(); (err != nil) != step.fails || !strings.Contains(string(out), step.want) {
			t.Errorf("kvorum %s: %v, want %q in:\n%s", step.line, err, step.want, out)
		}
	}
}
