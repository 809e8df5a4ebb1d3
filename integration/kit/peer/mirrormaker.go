package peer

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"kvorum/integration/kit/process"
)

// MirrorMakerPlugin downloads the connectors of MirrorMaker 2, and returns a value for a Kafka Connect worker's plugin.path.
func (k *Kit) MirrorMakerPlugin(t testing.TB) string {
	t.Helper()
	plugins := t.TempDir()
	for _, artifact := range []string{"connect-mirror", "connect-mirror-client"} {
		if err := os.CopyFS(filepath.Join(plugins, "mirror"), os.DirFS(k.Jar(t, artifact))); err != nil {
			t.Fatal(err)
		}
	}
	return plugins
}

// StartWorker starts a distributed Kafka Connect worker. In a full benchmark run, it has the JVM options of connect-distributed.sh.
func (k *Kit) StartWorker(t testing.TB, properties string) *process.Process {
	t.Helper()
	jvm := k.nodeJVM()
	if slices.Equal(jvm, ServerJVM) {
		jvm = append(slices.Clone(jvm), "-Xms256M", "-Xmx2G") // The later options override the broker's heap size.
	}
	args := k.javaArgsWith(jvm, k.class(ConnectDistributed), properties)
	return process.Start(t, process.Spec{Name: "Kafka Connect", Path: "java", Log: properties + ".log", Args: args})
}
