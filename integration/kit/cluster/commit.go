package cluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"kvorum/internal/testkit/testrepo"
	"kvorum/internal/testkit/testtier"
)

// LastRelease is the commit of the latest release, from which the tests upgrade. LastVersion is its version.
const LastRelease, LastVersion = "3a8b9129", "0.10.0"

// BuildCommit builds cmd/kvorum at a revision and returns the path of the binary and the commit. The suite's next call overwrites the binary.
// If the commit is missing, the error wraps ErrNoCommit.
func BuildCommit(revision string) (binary, commit string, err error) {
	if commit, err = git("rev-parse", "--short=12", "--verify", revision+"^{commit}"); err != nil {
		return "", "", fmt.Errorf("build %s: %w: %w", revision, ErrNoCommit, err)
	}
	binary = testrepo.Path(".cache", "integration", "kvorum-previous-"+strings.TrimSuffix(filepath.Base(os.Args[0]), ".test"))
	if err := buildCommit(commit, binary); err != nil {
		return "", "", fmt.Errorf("build a kvorum server from commit %s: %w", commit, err)
	}
	return binary, commit, nil
}

// ErrNoCommit means that the checkout does not have a commit, as in a shallow clone or a source archive.
var ErrNoCommit = errors.New("the commit is not in this checkout")

// CheckBuild ends the test if a commit was not built. A missing commit is a missing prerequisite. Any other error fails the test.
func CheckBuild(t testing.TB, err error) {
	t.Helper()
	if errors.Is(err, ErrNoCommit) {
		testtier.Needs(t, "a clone with full history", err)
	} else if err != nil {
		t.Fatal(err)
	}
}

// ReleaseBinary returns the binary of a released commit.
func ReleaseBinary(t testing.TB, commit string) string {
	t.Helper()
	binary, err := buildRelease(commit)
	CheckBuild(t, err)
	return binary
}

// buildRelease is BuildCommit for a released commit. The binary is kept in the user's cache directory, so that all checkouts share it. The lock makes
// concurrent test binaries wait for one build.
func buildRelease(commit string) (binary string, err error) {
	hash, err := git("rev-parse", "--verify", commit+"^{commit}")
	if err != nil {
		return "", fmt.Errorf("build the release %s: %w: %w", commit, ErrNoCommit, err)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("build the release %s: %w", commit, err)
	}
	binary = filepath.Join(cache, "kvorum-releases", hash+"-"+runtime.GOOS+"-"+runtime.GOARCH, "kvorum")
	lock, err := lockPath(binary)
	if err != nil {
		return "", fmt.Errorf("build the release %s: %w", commit, err)
	}
	defer lock.Close()
	if _, err := os.Stat(binary); err == nil {
		return binary, nil
	}
	if err := buildCommit(commit, binary); err != nil {
		return "", fmt.Errorf("build the release %s: %w", commit, err)
	}
	return binary, nil
}

// buildCommit extracts the commit's tree, builds it and removes the tree. It always uses the same directory, so that later builds hit the build
// cache, and locks it against other suites. The binary is replaced atomically.
func buildCommit(commit, binary string) error {
	tree := testrepo.Path(".cache", "integration", "previous")
	lock, err := lockPath(tree)
	if err != nil {
		return err
	}
	defer lock.Close()
	defer os.RemoveAll(tree)
	if err := errors.Join(os.RemoveAll(tree), os.MkdirAll(tree, 0o755)); err != nil {
		return err
	}
	archive := filepath.Join(tree, "tree.tar")
	if _, err := git("-C", testrepo.Path(), "archive", "--output", archive, commit); err != nil {
		return err
	}
	if _, err := output(exec.Command("tar", "-x", "-f", archive, "-C", tree)); err != nil {
		return err
	}
	build := exec.Command("go", "build", "-o", binary+".new", "./cmd/kvorum")
	build.Dir, build.Env = tree, append(os.Environ(), "GOWORK=off") // the enclosing go.work belongs to another tree
	if _, err := output(build); err != nil {
		return err
	}
	return os.Rename(binary+".new", binary)
}

func git(args ...string) (string, error) { return output(exec.Command("git", args...)) }

// output runs a command and returns its standard output. An error includes the last line of the command's standard error.
func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		logged := strings.TrimSpace(stderr.String())
		err = fmt.Errorf("%s: %w: %s", filepath.Base(cmd.Path), err, logged[strings.LastIndexByte(logged, '\n')+1:])
	}
	return strings.TrimSpace(string(out)), err
}
