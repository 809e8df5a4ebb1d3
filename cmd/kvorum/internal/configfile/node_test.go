package configfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/env"
)

func TestConfigPrecedence(t *testing.T) {
	file, dir := clitest.ControllerConfig(t, "num.partitions=2", "default.replication.factor=1", "min.insync.replicas=1")
	s, err := ReadSettings(env.Vars{"KAFKA_NUM_PARTITIONS=3", "KAFKA_DEFAULT_REPLICATION_FACTOR=2"}, file, []string{"num.partitions=4"})
	if err != nil {
		t.Fatal(err)
	}
	if c := s.Node.Cluster; c.NumPartitions != 4 || c.DefaultReplicationFactor != 2 || s.Node.LogDirs[0] != filepath.ToSlash(dir) {
		t.Errorf("got num.partitions %d (want 4, from the flag), default.replication.factor %d (want 2, from the variable), log.dirs %s (want the file's value)",
			c.NumPartitions, c.DefaultReplicationFactor, s.Node.LogDirs)
	}
}

func TestConfigErrorsNameTheirSource(t *testing.T) {
	file, _ := clitest.ControllerConfig(t, "num.partitions=some")
	vars := env.Vars{"KAFKA_BACKGROUND_THREADS=many"}
	_, err := ReadSettings(vars, file, []string{"log.retention.hours=long"})
	if err == nil {
		t.Fatal("three invalid values were accepted")
	}
	for _, want := range []string{file + ": line 7: Invalid value some", "\nKAFKA_BACKGROUND_THREADS: Invalid value many", "\n--override: Invalid value long"} {
		if !strings.Contains("\n"+err.Error(), want) {
			t.Errorf("%q not found in the error:\n%v", want, err)
		}
	}
	if _, err = ReadSettings(vars, "", nil); err == nil || strings.Contains(err.Error(), "process.roles") ||
		!strings.Contains(err.Error(), "KAFKA_BACKGROUND_THREADS") {
		t.Errorf("without a file: %v", err)
	}
	vars = env.Vars{"KAFKA_BACKGROUND_THREADS=10"}
	if _, err = ReadSettings(vars, "", nil); err == nil || strings.Contains(err.Error(), "process.roles") ||
		!strings.Contains(err.Error(), "KAFKA_PROCESS_ROLES is not set") {
		t.Errorf("without a file, the missing config is not named by its variable: %v", err)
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
	clitest.WriteFile(t, filepath.Join(dir, "keys.jks"), "")
	clitest.WriteFile(t, filepath.Join(dir, "password"), "secret\n")
	variables := []string{"KAFKA_SSL_KEYSTORE_FILENAME=keys.jks", "KAFKA_SSL_KEYSTORE_CREDENTIALS=password", "KAFKA_SSL_KEY_CREDENTIALS=gone",
		"KAFKA_SSL_KEY_PASSWORD=own", "KAFKA_SSL_TRUSTSTORE_FILENAME=gone.jks", "KAFKA_SSL_TRUSTSTORE_CREDENTIALS="}
	if all, err := withStores(variables, dir); err != nil || len(all) != len(variables) {
		t.Errorf("for a node without TLS, got %q, %v", all, err)
	}
	variables = append(variables, "KAFKA_ADVERTISED_LISTENERS=SASL_SSL://localhost:9092")
	all, err := withStores(variables, dir)
	want := "KAFKA_SSL_KEYSTORE_LOCATION=" + filepath.Join(dir, "keys.jks") + " KAFKA_SSL_KEYSTORE_PASSWORD=secret"
	if added := strings.Join(all[len(variables):], " "); added != want {
		t.Errorf("added %s, want %s", added, want)
	}
	if err == nil || !strings.HasPrefix(err.Error(), "KAFKA_SSL_TRUSTSTORE_FILENAME: open "+dir) || strings.Contains(err.Error(), "\n") ||
		!strings.HasSuffix(err.Error(), "or set KAFKA_SSL_TRUSTSTORE_LOCATION") {
		t.Errorf("a missing file: %v", err)
	}
}
