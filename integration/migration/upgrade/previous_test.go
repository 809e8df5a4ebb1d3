//go:build processes

package upgrade

import (
	"os"
	"sync"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// build is the result of building a commit: the binary and the commit, or an error.
type build struct {
	binary, commit string
	err            error
}

// requested returns the build that KVORUM_PREVIOUS names.
var requested = sync.OnceValue(func() (b build) {
	revision := os.Getenv("KVORUM_PREVIOUS")
	if info, err := os.Stat(revision); err == nil && info.Mode().IsRegular() {
		b.binary, b.commit = revision, revision
		return b
	}
	b.binary, b.commit, b.err = cluster.BuildCommit(revision)
	return b
})

// previous returns the binary of the last release and its commit. KVORUM_PREVIOUS can name another commit or an existing kvorum binary.
func previous(t *testing.T) (binary, commit string) {
	t.Helper()
	testtier.Peers(t)
	if os.Getenv("KVORUM_PREVIOUS") == "" {
		return cluster.ReleaseBinary(t, cluster.LastRelease), cluster.LastRelease
	}
	b := requested()
	cluster.CheckBuild(t, b.err)
	return b.binary, b.commit
}
