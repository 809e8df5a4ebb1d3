package server

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/cmd/storage"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/metadatalog/nodedir"
)

// TestFirstStart checks that a new directory is formatted for CLUSTER_ID, and that a node whose directories are in use is never treated as new.
func TestFirstStart(t *testing.T) {
	first := func(t *testing.T, file, cluster string) error {
		t.Helper()
		s, err := configfile.ReadSettings(env.Vars{"CLUSTER_ID=" + cluster}, file, nil)
		if err != nil {
			t.Fatal(err)
		}
		s.File = "" // as if the node were configured only by variables
		return formatOnFirstStart(&s, discard())
	}
	file, dir := clitest.ControllerConfig(t)
	if err := first(t, file, ""); err == nil || !strings.Contains(err.Error(), "or set CLUSTER_ID") {
		t.Errorf("without a cluster ID: %v", err)
	}
	for range 2 { // the second start finds it formatted
		if err := first(t, file, clitest.ClusterID); err != nil {
			t.Fatal(err)
		}
	}
	if meta, err := nodedir.ReadMeta(dir); err != nil || meta.ClusterID != clitest.ClusterID {
		t.Errorf("the directory is formatted as %+v, %v", meta, err)
	}
	if err := first(t, file, ""); err != nil {
		t.Errorf("a formatted directory requires a cluster ID: %v", err)
	}
	if err := first(t, file, clitest.OtherClusterID); err == nil ||
		!strings.Contains(err.Error(), "belongs to cluster "+clitest.ClusterID+", but CLUSTER_ID is "+clitest.OtherClusterID) {
		t.Errorf("with another cluster's ID: %v", err)
	}
	if err := first(t, file, imageClusterID); err != nil {
		t.Errorf("with the container image's default ID: %v", err)
	}
	lost, _ := clitest.ControllerConfig(t, "metadata.log.dir="+filepath.ToSlash(t.TempDir()), "log.dirs="+filepath.ToSlash(dir))
	if err := first(t, lost, clitest.ClusterID); err == nil || !strings.Contains(err.Error(), "check that the disk is mounted") {
		t.Errorf("with the metadata log's disk missing: %v", err)
	}
}

// TestInterruptedFirstStart checks that the next start completes an interrupted format, but never formats a directory alongside one that a node has
// used.
func TestInterruptedFirstStart(t *testing.T) {
	base := filepath.ToSlash(t.TempDir())
	file, _ := clitest.ControllerConfig(t, "log.dirs="+base+"/a,"+base+"/b")
	start := func() error {
		t.Helper()
		s, err := configfile.ReadSettings(env.Vars{"CLUSTER_ID=" + clitest.ClusterID}, file, nil)
		if err != nil {
			t.Fatal(err)
		}
		return formatOnFirstStart(&s, discard())
	}
	clitest.WriteFile(t, base+"/b", "a file in the way")
	if err := start(); err == nil || !strings.Contains(err.Error(), base+"/b") {
		t.Fatalf("with a file in place of a directory: %v", err)
	}
	if err := os.Remove(base + "/b"); err != nil {
		t.Fatal(err)
	}
	if err := start(); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(base + "/b/meta.properties"); err != nil { // as if the first start had been killed before writing it
		t.Fatal(err)
	}
	before, err := nodedir.ReadMeta(base + "/a")
	if err != nil {
		t.Fatal(err)
	}
	if err := start(); err != nil {
		t.Errorf("after an interrupted first start: %v", err)
	}
	if after, err := nodedir.ReadMeta(base + "/a"); err != nil || *after != *before {
		t.Errorf("the previously formatted directory changed to %+v, %v; it was %+v", after, err, before)
	}
	if err := os.Remove(base + "/b/meta.properties"); err != nil {
		t.Fatal(err)
	}
	clitest.WriteFile(t, base+"/a/__cluster_metadata-0/kvorum-reserve", "") // marks the directory as used by a node
	if err := start(); err == nil || !strings.Contains(err.Error(), base+"/b is not formatted, but "+base+"/a is in use") {
		t.Errorf("a new directory alongside one in use: %v", err)
	}
	clitest.WriteFile(t, base+"/b/kvorum-incarnation", "")
	if err := start(); err == nil || !strings.Contains(err.Error(), "no meta.properties: restore that file") {
		t.Errorf("a used directory that has lost the file: %v", err)
	}
	format := storage.Command()
	format.SetArgs([]string{"format", "-t", clitest.ClusterID, "-c", file, "--ignore-formatted"})
	format.SetOut(t.Output())
	if err := format.ExecuteContext(t.Context()); err != nil {
		t.Errorf("the command that the error recommends: %v", err)
	}
	if err := start(); err != nil {
		t.Errorf("after that command: %v", err)
	}
}

// TestUnrelatedVariablesWithAConfigFile checks that a node with a config file starts even if variables that look like Kafka's are meant for other
// programs.
func TestUnrelatedVariablesWithAConfigFile(t *testing.T) {
	file, dir := clitest.ControllerConfig(t)
	s, err := configfile.ReadSettings(nil, file, nil)
	if err != nil {
		t.Fatal(err)
	}
	s.Environment.ClusterID = clitest.ClusterID
	if err := formatOnFirstStart(&s, discard()); err != nil {
		t.Fatal(err)
	}
	vars := env.Vars{"CLUSTER_ID=production-7", "KAFKA_NODE_IP=192.0.2.1", "KAFKA_RETENTION_MS=1000"}
	if s, err = configfile.ReadSettings(vars, file, nil); err != nil {
		t.Fatalf("the node does not start: %v", err)
	}
	var log strings.Builder
	logger := slog.New(slog.NewTextHandler(&log, nil))
	logSettings(&s, logger)
	if err := formatOnFirstStart(&s, logger); err != nil {
		t.Errorf("the node does not start on its directory %s: %v", dir, err)
	}
	for _, want := range []string{"did you mean KAFKA_NODE_ID?", "KAFKA_LOG_RETENTION_MS", "variable=production-7"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("%q not found in the log:\n%s", want, &log)
		}
	}
	if _, err := configfile.ReadSettings(vars, "", nil); err == nil || !strings.Contains(err.Error(), "did you mean KAFKA_NODE_ID?") {
		t.Errorf("without a file: %v", err)
	}
}

func TestMountPoints(t *testing.T) {
	const table = "# a comment /data x\nUUID=1 / ext4 defaults 0 1\nUUID=2 /data ext4 defaults 0 2\nUUID=3 none swap sw 0 0\n" +
		"UUID=4 /data/two\\040words/ xfs defaults 0 2\n/dev/sr0 /media/cdrom0 udf,iso9660 user,noauto 0 0\n"
	for dir, want := range map[string]string{
		"/data": "/data", "/data/kafka/1": "/data", "/database": "/", "/var/lib/kvorum/data": "/", "/data/two words/x": "/data/two words",
	} {
		if got := mountPoint(dir, table); got != want {
			t.Errorf("%s is on %s, want %s", dir, got, want)
		}
	}
	if got := mountPoint("/data", ""); got != "" {
		t.Errorf("with an empty table, /data is on %s", got)
	}
}

// TestFirstVoters checks that each controller derives the same initial voters from its own configuration.
func TestFirstVoters(t *testing.T) {
	const raft = "kvorum.raft.voters=1@127.0.1.1:1,2@127.0.1.2:1,3@127.0.1.3:1\nkvorum.raft.listener=127.0.1.1:1\n"
	voters := func(lines string) (string, error) {
		file, _ := clitest.ControllerConfig(t, raft+lines)
		node, err := configfile.ReadNode(nil, file)
		if err != nil {
			t.Fatal(err)
		}
		voters, err := storage.InitialVoters(node, clitest.ClusterID)
		var out []string
		for _, v := range voters {
			out = append(out, v.Host+" "+v.DirectoryID.String())
		}
		return strings.Join(out, ", "), err
	}
	static, err := voters("controller.quorum.voters=1@127.0.1.1:2,2@127.0.1.2:2,3@127.0.1.3:2")
	if err != nil {
		t.Fatal(err)
	}
	if want := "127.0.1.1 " + nodedir.DerivedDirectoryID(clitest.ClusterID, 1).String() + ", 127.0.1.2 "; !strings.HasPrefix(static, want) {
		t.Errorf("the quorum is %s, want %s...", static, want)
	}
	if dynamic, err := voters("controller.quorum.bootstrap.servers=127.0.1.3:2,127.0.1.2:2,127.0.1.1:2"); err != nil || dynamic != static {
		t.Errorf("controller.quorum.bootstrap.servers gives the quorum %s, %v, but controller.quorum.voters gives %s", dynamic, err, static)
	}
	if _, err := voters("controller.quorum.bootstrap.servers=controllers.example:2"); err == nil ||
		!strings.Contains(err.Error(), "also set controller.quorum.voters") {
		t.Errorf("one name for all controllers: %v", err)
	}
}

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }
