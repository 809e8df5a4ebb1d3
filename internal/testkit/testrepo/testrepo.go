// Package testrepo locates files of this repository for tests, so that a test does not depend on the depth of its own directory.
package testrepo

import (
	"fmt"
	"os"
	"path/filepath"
)

// root is resolved at startup, because a test may change the working directory later.
var root, errRoot = findRoot()

// Path returns the absolute form of a path that is relative to the repository's root. Without arguments, it returns the root. It panics if the test
// binary was started outside the repository.
func Path(elements ...string) string {
	if errRoot != nil {
		panic(errRoot)
	}
	return filepath.Join(root, filepath.Join(elements...))
}

// findRoot searches upward from the working directory. The path of this source file is not usable, because -trimpath removes it.
func findRoot() (string, error) {
	start, err := os.Getwd()
	if err != nil {
		return "", fmt.Errorf("find the repository: %w", err)
	}
	for dir := start; ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", fmt.Errorf("find the repository: no go.mod in or above %s; run the test in its package's directory", start)
		}
	}
}
