package kubernetes

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/metadatalog/nodedir"
)

func TestOnlyAnEmptyControllerWaitsForTheQuorum(t *testing.T) {
	const formed, fresh = `{"metadata": {"annotations": {"kvorum/quorum-formed": "2027-01-01T00:00:00Z"}}}`, `{"metadata": {}}`
	for name, c := range map[string]struct {
		configMap, file, want string
		waits                 bool
	}{
		"first installation":      {fresh, "", "no quorum has formed yet", false},
		"lost quorum":             {formed, "", "its quorum does not respond", true},
		"unreadable ConfigMap":    {"forbidden", "", "cannot check whether the cluster already exists", true},
		"formatted volume":        {"forbidden", nodedir.IdentityFile, "not a controller on an empty volume", false},
		"member without identity": {"forbidden", "controllers.json", "not a controller on an empty volume", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pod, flag := serveAPI(t, map[string]string{namespacePath + "/configmaps/identity": c.configMap})
			dir, address := t.TempDir(), closedAddress(t)
			if c.file != "" {
				if err := os.Mkdir(filepath.Join(dir, nodedir.MetadataDir), 0o700); err != nil {
					t.Fatal(err)
				}
				clitest.WriteFile(t, filepath.Join(dir, nodedir.MetadataDir, c.file), "{}")
			}
			properties := filepath.Join(t.TempDir(), "server.properties")
			clitest.WriteFile(t, properties, fmt.Sprintf("process.roles=controller\nnode.id=0\nlog.dirs=%s\ncontroller.listener.names=CONTROLLER\n"+
				"listeners=CONTROLLER://%s\ncontroller.quorum.voters=0@%[2]s\n", filepath.ToSlash(dir), address))
			// A waiting command is interrupted when it prints its reason.
			ctx, cancel := context.WithTimeout(pod, time.Minute)
			defer cancel()
			var out strings.Builder
			cmd := Command()
			cmd.SilenceUsage, cmd.SilenceErrors = true, true
			cmd.SetArgs(strings.Fields("await-quorum --identity identity --as-node=" + properties + flag))
			cmd.SetOut(&out)
			cmd.SetErr(cancelOnWrite(cancel))
			err := cmd.ExecuteContext(ctx)
			if got := fmt.Sprint(out.String(), err); (err != nil) != c.waits || !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q (waits: %t)", got, c.want, c.waits)
			}
		})
	}
}

type cancelOnWrite context.CancelFunc

func (cancel cancelOnWrite) Write(p []byte) (int, error) {
	cancel()
	return len(p), nil
}

// closedAddress returns the address of a listener that closes every connection.
func closedAddress(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			conn.Close()
		}
	})
	t.Cleanup(func() {
		l.Close()
		accepting.Wait()
	})
	return l.Addr().String()
}

func TestBrokerStartsWithoutTheKubernetesAPI(t *testing.T) {
	pod, flag := serveAPI(t, map[string]string{namespacePath + "/configmaps/identity": "forbidden"})
	var warning strings.Builder
	cmd := startCommand()
	cmd.SetContext(pod)
	cmd.SetErr(&warning)
	if err := (&startFlags{api: apiWith(flag), identity: "identity"}).recordQuorum(cmd); err != nil || !strings.Contains(warning.String(), "403") {
		t.Errorf("got error %v and output %q, want only a warning", err, warning.String())
	}
}
