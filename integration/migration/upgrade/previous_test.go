package upgrade

import (
	"os"
	"sync"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testtier"
)

// build is the result of building a commit: the binary and the commit, or an error.
type build struct {
	binary, commit string
	err            error
}

// built returns the build that this package's tests upgrade from.
var built = sync.OnceValue(func() (b build) {
	revision := os.Getenv("KVORUM_PREVIOUS")
	if revision == "" {
		revision = "HEAD~1"
	}
	if info, err := os.Stat(revision); err == nil && info.Mode().IsRegular() {
		b.binary, b.commit = revision, revision
		return b
	}
	b.binary, b.commit, b.err = cluster.BuildCommit(revision)
	return b
})

// previous builds the binary of the previous commit and returns its path and the commit. KVORUM_PREVIOUS can name another commit or an existing
// kvorum binary.
func previous(t *testing.T) (binary, commit string) {
	t.Helper()
	testtier.Peers(t)
	b := built()
	cluster.CheckBuild(t, b.err)
	return b.binary, b.commit
}
