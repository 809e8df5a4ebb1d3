package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
	"kvorum/metadatalog/nodedir"
)

// TestCorruptControllerRejoinsAnOlderQuorum corrupts the only upgraded node of the reference cluster. The other two run 0.9.0, which cannot repair itself.
func TestCorruptControllerRejoinsAnOlderQuorum(t *testing.T) {
	testtier.Soak(t)
	old := cluster.ReleaseBinary(t, "741bd2d3")
	for name, pattern := range map[string]string{"store": "store/*/MANIFEST-*", "raft-log": "raft/*/*/logdb-0/*.log"} {
		for _, running := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,running=%t", name, running), func(t *testing.T) {
				t.Parallel()
				checkRejoin(t, old, pattern, running)
			})
		}
	}
}

func checkRejoin(t *testing.T, old, pattern string, running bool) {
	d := cluster.FormatReference(t.Context(), t, old, nil)
	d.Timeout = waitTimeout
	ctx, victim := d.Context(t.Context()), d.Nodes[0]
	d.Start(ctx)
	victim.Stop(t)
	victim.Binary = cluster.Binary(t)
	d.Install(victim.Binary)
	cluster.StartReady(ctx, t, victim)
	d.AwaitHealthy(ctx)
	d.Must(ctx, "kvorum topic create earlier --partitions 1 && seq 3 | kvorum topic produce earlier")

	dir := filepath.Join(victim.DataDir(), nodedir.MetadataDir)
	before, err := nodedir.ReadIdentity(dir)
	d.NoError(err)
	if running {
		d.NoError(corruptLast(filepath.Join(dir, pattern)))
		_, _ = d.Run(ctx, "kvorum cluster scrub") // It fails because it finds corruption.
	} else {
		victim.Kill()
		d.NoError(corruptLast(filepath.Join(dir, pattern)))
		victim.Start(t)
	}
	d.Await(ctx, "kvorum cluster health", fmt.Sprintf("node %d replaced its corrupt metadata log", victim.ID))
	d.AwaitHealthy(ctx)
	if after, err := nodedir.ReadIdentity(dir); err != nil || after.Instance == before.Instance {
		t.Errorf("got identity %+v, %v; want a new instance", after, err)
	}

	d.Nodes[1].Stop(t)
	d.Must(ctx, "kvorum topic create needs-the-new-voter --replicas 2")
	cluster.StartReady(ctx, t, d.Nodes[1]) // 0.9.0 must accept the membership that it has stored.
	d.AwaitHealthy(ctx)
	d.Await(ctx, "kvorum topic consume earlier -o :end -f '<%v>'", "<1><2><3>")
	if cluster.Logged(t, "goroutine ", d.Nodes...) > 0 {
		t.Error("a node has printed a stack trace")
	}
}

// corruptLast overwrites a part of the first record in the last file that matches a pattern.
func corruptLast(pattern string) error {
	paths, _ := filepath.Glob(pattern)
	if len(paths) == 0 {
		return fmt.Errorf("no file matches %s", pattern)
	}
	f, err := os.OpenFile(paths[len(paths)-1], os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteAt([]byte("corrupt"), 20)
	return err
}
