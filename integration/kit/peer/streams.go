package peer

import (
	"path/filepath"
	"testing"

	"kvorum/internal/testkit/testtier"
)

// StartStreams runs a Kafka Streams application from a Java source file until the test ends or the application is stopped. The application must exit
// when its standard input is closed. RocksDB is not on the classpath, so it must use in-memory stores.
func StartStreams(t testing.TB, v Version, program string, args ...string) *Running {
	t.Helper()
	k := *Require(t, v) // The release's jars include the logging backend, without which the application discards its warnings.
	jars, err := streamsJars(v)
	testtier.Needs(t, "Kafka Streams "+string(v), err)
	k.classpath += string(filepath.ListSeparator) + filepath.Join(jars, "*")
	return Follow(t, func(string) {}, "java", k.javaArgsWith(k.nodeJVM(), program, args...)...)
}

// streamsJars returns the directory with the Kafka Streams jars, downloading them if necessary.
func streamsJars(v Version) (string, error) {
	home, unlock, err := lockHome()
	if err != nil {
		return "", err
	}
	defer unlock()
	jars := filepath.Join(home, "streams-"+string(v))
	return jars, fetch("streams.xml", v, home, jars, "-DexcludeArtifactIds=rocksdbjni")
}
