package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// BuildCommit builds cmd/kvorum as it was at a revision, and returns its path and the commit. The next call replaces
// it. It ends with an error where there is no such commit (a checkout without history), or none that runs nodes.
func BuildCommit(revision string) (binary, commit string, err error) {
	if commit, err = git("rev-parse", "--short=12", "--verify", revision+"^{commit}"); err != nil {
		return "", "", fmt.Errorf("there is no commit %s: %w", revision, err)
	}
	root, err := git("rev-parse", "--show-toplevel")
	if err != nil {
		return "", "", err
	}
	if binary, err = buildCommit(root, commit, filepath.Join(root, ".cache", "integration", "kvorum-previous")); err != nil {
		return "", "", fmt.Errorf("the commit %s does not build as a kvorum that runs nodes: %w", commit, err)
	}
	return binary, commit, nil
}

// ErrNoCommit means that the checkout does not have a commit, as in a shallow clone or a source archive.
var ErrNoCommit = errors.New("the commit is not in this checkout")

// BuildRelease is BuildCommit for a released commit. The binary is kept for later test runs.
// If the commit is missing, the error wraps ErrNoCommit.
func BuildRelease(commit string) (binary string, err error) {
	if _, err := git("rev-parse", "--verify", commit+"^{commit}"); err != nil {
		return "", fmt.Errorf("build the release %s: %w: %w", commit, ErrNoCommit, err)
	}
	root, err := git("rev-parse", "--show-toplevel")
	if err != nil {
		return "", err
	}
	binary = filepath.Join(root, ".cache", "integration", "kvorum-"+commit)
	if _, err := os.Stat(binary); err == nil {
		return binary, nil
	}
	built, err := buildCommit(root, commit, binary+".new")
	if err != nil {
		return "", fmt.Errorf("build the release %s: %w", commit, err)
	}
	return binary, os.Rename(built, binary)
}

// buildCommit unpacks the tree at one place, so that the build cache serves the next time, and removes it again.
func buildCommit(root, commit, binary string) (string, error) {
	tree := filepath.Join(root, ".cache", "integration", "previous")
	defer os.RemoveAll(tree)
	if err := errors.Join(os.RemoveAll(tree), os.MkdirAll(tree, 0o755)); err != nil {
		return "", err
	}
	archive := filepath.Join(tree, "tree.tar")
	if _, err := git("-C", root, "archive", "--output", archive, commit); err != nil {
		return "", err
	}
	if _, err := output(exec.Command("tar", "-x", "-f", archive, "-C", tree)); err != nil {
		return "", err
	}
	if _, err := os.Stat(filepath.Join(tree, "cmd", "kvorum", "server.go")); errors.Is(err, fs.ErrNotExist) {
		return "", errors.New("it has no kvorum server")
	}
	build := exec.Command("go", "build", "-o", binary, "./cmd/kvorum")
	build.Dir, build.Env = tree, append(os.Environ(), "GOWORK=off") // the go.work above it is of another tree
	if _, err := output(build); err != nil {
		return "", err
	}
	return binary, nil
}

func git(args ...string) (string, error) { return output(exec.Command("git", args...)) }

// output runs a command; its error has the last line that the command said.
func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		said := strings.TrimSpace(stderr.String())
		err = fmt.Errorf("%s: %w: %s", filepath.Base(cmd.Path), err, said[strings.LastIndexByte(said, '\n')+1:])
	}
	return strings.TrimSpace(string(out)), err
}
