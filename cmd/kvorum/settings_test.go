package main

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/metadatalog/nodedir"
)

func TestConfigPrecedence(t *testing.T) {
	file, dir := properties(t, "num.partitions=2", "default.replication.factor=1", "min.insync.replicas=1")
	t.Setenv("KAFKA_NUM_PARTITIONS", "3")
	t.Setenv("KAFKA_DEFAULT_REPLICATION_FACTOR", "2")
	s, err := readSettings(file, []string{"num.partitions=4"})
	if err != nil {
		t.Fatal(err)
	}
	if c := s.node.Cluster; c.NumPartitions != 4 || c.DefaultReplicationFactor != 2 || s.node.LogDirs[0] != filepath.ToSlash(dir) {
		t.Errorf("got num.partitions %d (want 4, from the flag), default.replication.factor %d (want 2, from the variable), log.dirs %s (want the file's value)",
			c.NumPartitions, c.DefaultReplicationFactor, s.node.LogDirs)
	}
}

func TestConfigErrorsNameTheirSource(t *testing.T) {
	file, _ := properties(t, "num.partitions=some")
	t.Setenv("KAFKA_BACKGROUND_THREADS", "many")
	_, err := readSettings(file, []string{"log.retention.hours=long"})
	if err == nil {
		t.Fatal("three invalid values were accepted")
	}
	for _, want := range []string{file + ": line 7: Invalid value some", "\nKAFKA_BACKGROUND_THREADS: Invalid value many", "\n--override: Invalid value long"} {
		if !strings.Contains("\n"+err.Error(), want) {
			t.Errorf("%q not found in the error:\n%v", want, err)
		}
	}
	if _, err = readSettings("", nil); err == nil || strings.Contains(err.Error(), "process.roles") ||
		!strings.Contains(err.Error(), "KAFKA_BACKGROUND_THREADS") {
		t.Errorf("without a file: %v", err)
	}
	t.Setenv("KAFKA_BACKGROUND_THREADS", "10")
	if _, err = readSettings("", nil); err == nil || strings.Contains(err.Error(), "process.roles") ||
		!strings.Contains(err.Error(), "KAFKA_PROCESS_ROLES is not set") {
		t.Errorf("without a file, the missing config is not named by its variable: %v", err)
	}
}

// TestFirstStart checks that a new directory is formatted for CLUSTER_ID, and that a node whose directories are in use is never treated as new.
func TestFirstStart(t *testing.T) {
	first := func(t *testing.T, file, cluster string) error {
		t.Helper()
		t.Setenv("CLUSTER_ID", cluster)
		s, err := readSettings(file, nil)
		if err != nil {
			t.Fatal(err)
		}
		s.file = "" // as if the node were configured only by variables
		return formatFirst(&s, discard())
	}
	file, dir := properties(t)
	if err := first(t, file, ""); err == nil || !strings.Contains(err.Error(), "or set CLUSTER_ID") {
		t.Errorf("without a cluster ID: %v", err)
	}
	for range 2 { // the second start finds it formatted
		if err := first(t, file, someCluster); err != nil {
			t.Fatal(err)
		}
	}
	if meta, err := nodedir.ReadMeta(dir); err != nil || meta.ClusterID != someCluster {
		t.Errorf("the directory is formatted as %+v, %v", meta, err)
	}
	if err := first(t, file, ""); err != nil {
		t.Errorf("a formatted directory requires a cluster ID: %v", err)
	}
	if err := first(t, file, otherCluster); err == nil ||
		!strings.Contains(err.Error(), "belongs to cluster "+someCluster+", but CLUSTER_ID is "+otherCluster) {
		t.Errorf("with another cluster's ID: %v", err)
	}
	if err := first(t, file, imageClusterID); err != nil {
		t.Errorf("with the container image's default ID: %v", err)
	}
	lost, _ := properties(t, "metadata.log.dir="+filepath.ToSlash(t.TempDir()), "log.dirs="+filepath.ToSlash(dir))
	if err := first(t, lost, someCluster); err == nil || !strings.Contains(err.Error(), "check that the disk is mounted") {
		t.Errorf("with the metadata log's disk missing: %v", err)
	}
}

// TestInterruptedFirstStart checks that the next start completes an interrupted format, but never formats a directory alongside one that a node has
// used.
func TestInterruptedFirstStart(t *testing.T) {
	base := filepath.ToSlash(t.TempDir())
	file, _ := properties(t, "log.dirs="+base+"/a,"+base+"/b")
	t.Setenv("CLUSTER_ID", someCluster)
	start := func() error {
		t.Helper()
		s, err := readSettings(file, nil)
		if err != nil {
			t.Fatal(err)
		}
		return formatFirst(&s, discard())
	}
	write(t, base+"/b", "a file in the way")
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
	write(t, base+"/a/__cluster_metadata-0/kvorum-reserve", "") // marks the directory as used by a node
	if err := start(); err == nil || !strings.Contains(err.Error(), base+"/b is not formatted, but "+base+"/a is in use") {
		t.Errorf("a new directory alongside one in use: %v", err)
	}
	if r := kvorum(t, "storage", "format", "-t", someCluster, "-c", file, "--ignore-formatted"); r.code != 0 {
		t.Errorf("the command that the error recommends: %+v", r)
	}
	if err := start(); err != nil {
		t.Errorf("after that command: %v", err)
	}
}

// TestUnrelatedVariablesWithAConfigFile checks that a node with a config file starts even if variables that look like Kafka's are meant for other
// programs.
func TestUnrelatedVariablesWithAConfigFile(t *testing.T) {
	file, dir := properties(t)
	s, err := readSettings(file, nil)
	if err != nil {
		t.Fatal(err)
	}
	s.environment.ClusterID = someCluster
	if err := formatFirst(&s, discard()); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CLUSTER_ID", "production-7")
	t.Setenv("KAFKA_NODE_IP", "192.0.2.1")
	t.Setenv("KAFKA_RETENTION_MS", "1000")
	if s, err = readSettings(file, nil); err != nil {
		t.Fatalf("the node does not start: %v", err)
	}
	var log strings.Builder
	logger := slog.New(slog.NewTextHandler(&log, nil))
	s.log(logger)
	if err := formatFirst(&s, logger); err != nil {
		t.Errorf("the node does not start on its directory %s: %v", dir, err)
	}
	for _, want := range []string{"did you mean KAFKA_NODE_ID?", "KAFKA_LOG_RETENTION_MS", "variable=production-7"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("%q not found in the log:\n%s", want, &log)
		}
	}
	if _, err := readSettings("", nil); err == nil || !strings.Contains(err.Error(), "did you mean KAFKA_NODE_ID?") {
		t.Errorf("without a file: %v", err)
	}
}

// TestContainerDefaultConfigFile checks which config file a container reads by default.
func TestContainerDefaultConfigFile(t *testing.T) {
	root := t.TempDir()
	write := func(name string) {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	check := func(alone, identified string) {
		t.Helper()
		for alone, want := range map[bool]string{true: alone, false: identified} {
			if got := strings.TrimPrefix(imageFile(root, alone), root+"/"); got != want {
				t.Errorf("alone: %t: got %q, want %q", alone, got, want)
			}
		}
	}
	write("mnt/shared/config/server.properties")
	check("", "") // not running in the container image
	write("etc/kafka/docker/server.properties")
	check("mnt/shared/config/server.properties", "mnt/shared/config/server.properties")
	if err := os.RemoveAll(filepath.Join(root, "mnt")); err != nil {
		t.Fatal(err)
	}
	check("etc/kafka/docker/server.properties", "")
}

// TestContainerKeystoreVariables checks that the keystore and truststore variables of the Apache Kafka image set the same configs in kvorum.
func TestContainerKeystoreVariables(t *testing.T) {
	dir := t.TempDir()
	write(t, filepath.Join(dir, "keys.jks"), "")
	write(t, filepath.Join(dir, "password"), "secret\n")
	env := []string{"KAFKA_SSL_KEYSTORE_FILENAME=keys.jks", "KAFKA_SSL_KEYSTORE_CREDENTIALS=password", "KAFKA_SSL_KEY_CREDENTIALS=gone",
		"KAFKA_SSL_KEY_PASSWORD=own", "KAFKA_SSL_TRUSTSTORE_FILENAME=gone.jks", "KAFKA_SSL_TRUSTSTORE_CREDENTIALS="}
	if all, err := withStores(env, dir); err != nil || len(all) != len(env) {
		t.Errorf("for a node without TLS, got %q, %v", all, err)
	}
	env = append(env, "KAFKA_ADVERTISED_LISTENERS=SASL_SSL://localhost:9092")
	all, err := withStores(env, dir)
	want := "KAFKA_SSL_KEYSTORE_LOCATION=" + filepath.Join(dir, "keys.jks") + " KAFKA_SSL_KEYSTORE_PASSWORD=secret"
	if added := strings.Join(all[len(env):], " "); added != want {
		t.Errorf("added %s, want %s", added, want)
	}
	if err == nil || !strings.HasPrefix(err.Error(), "KAFKA_SSL_TRUSTSTORE_FILENAME: open "+dir) || strings.Contains(err.Error(), "\n") ||
		!strings.HasSuffix(err.Error(), "or set KAFKA_SSL_TRUSTSTORE_LOCATION") {
		t.Errorf("a missing file: %v", err)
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
		file, _ := properties(t, raft+lines)
		node, err := readNode(file)
		if err != nil {
			t.Fatal(err)
		}
		voters, err := firstVoters(node, someCluster)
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
	if want := "127.0.1.1 " + nodedir.DerivedDirectoryID(someCluster, 1).String() + ", 127.0.1.2 "; !strings.HasPrefix(static, want) {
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
