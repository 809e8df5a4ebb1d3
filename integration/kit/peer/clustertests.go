package peer

import (
	"path/filepath"
	"testing"

	"kvorum/internal/testkit/testtier"
)

// ClusterTestJars returns the directory with the jars of a release's own integration tests and their dependencies, downloading them if necessary.
func ClusterTestJars(t testing.TB, v Version) string {
	t.Helper()
	testtier.Peers(t)
	name := "the test suite of Apache Kafka " + string(v)
	home, unlock, err := lockHome()
	testtier.Needs(t, name, err)
	defer unlock()
	jars := filepath.Join(home, "clustertests-"+string(v))
	testtier.Needs(t, name, fetch("clustertests.xml", v, home, jars))
	return jars
}
