//go:build processes && linux

package install

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testrepo"
	"kvorum/internal/testkit/testtier"
)

const installPage, buildHeading = "docs/get-started/install.md", "Building the packages"

// fixture is what the subtests of TestPackages share.
type fixture struct {
	page     *page  // the installation page
	debian   string // root file system that each machine starts from
	released string // directory with the packages of the last release
	packages string // directory with the packages of this commit
	version  string // version of this commit's Debian package
}

// TestPackages builds the packages of the last release and of this commit in clones, then installs, uses, upgrades and removes them.
// Uncommitted changes to the product or its packaging are not tested.
//
// It downloads a Debian system and builds two commits, so it runs only in the soak tier and in `make test-package`.
func TestPackages(t *testing.T) {
	testtier.Soak(t, "KVORUM_PACKAGES")
	f := newFixture(t)
	t.Run("Archive", f.testArchive)
	t.Run("InstallAndRemove", f.testInstallAndRemove)
	t.Run("Upgrade", f.testUpgrade)
	t.Run("ThreeNodes", f.testThreeNodes)
	t.Run("Image", f.testImage)
	t.Run("Compose", f.testCompose)
	if t.Failed() {
		return
	}
	t.Run("EveryCommandWasRun", func(t *testing.T) {
		for line := range f.page.unused {
			t.Errorf("no test ran the installation page's command %q", line)
		}
	})
}

// TestArchivesOfAllPlatforms runs the build command of the installation page. It is separate from TestPackages, because each platform takes a full build.
func TestArchivesOfAllPlatforms(t *testing.T) {
	testtier.Soak(t, "KVORUM_PACKAGES")
	packages := makePackages(t, clone(t, filepath.Join(t.TempDir(), "current")), readPage(t, installPage).block(t, buildHeading, 0)...)
	for _, platform := range []string{"linux/amd64", "linux/arm64", "darwin/amd64", "darwin/arm64"} {
		t.Run(platform, func(t *testing.T) { checkArchive(t, packages, platform) })
	}
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	testtier.Needs(t, "a minimal Debian system", checkPrerequisites())
	work := t.TempDir()
	f := &fixture{page: readPage(t, installPage), debian: filepath.Join(work, "debian")}
	testtier.Needs(t, "a minimal Debian system", bootstrap(t.Context(), f.debian))
	released := clone(t, filepath.Join(work, "released"))
	must(t, exec.Command("git", "-C", released, "checkout", "--quiet", cluster.LastRelease))
	const thisPlatform = "export PLATFORMS=linux/" + runtime.GOARCH
	f.released = makePackages(t, released, thisPlatform, "make package")
	current := clone(t, filepath.Join(work, "current"))
	changeDefaults(t, current)
	f.packages = makePackages(t, current, append([]string{thisPlatform}, f.page.block(t, buildHeading, 0)...)...)
	f.version = must(t, exec.Command("dpkg-deb", "--field", one(t, f.packages, "*_"+runtime.GOARCH+".deb"), "Version"))
	return f
}

// clone clones this repository through a file URL, so the clone contains only committed changes.
func clone(t *testing.T, to string) string {
	t.Helper()
	must(t, exec.Command("git", "clone", "--quiet", "file://"+testrepo.Path(), to))
	return to
}

// changeDefaults commits a change to the packaged config file, so that an upgrade must choose between the new file and the operator's.
func changeDefaults(t *testing.T, tree string) {
	t.Helper()
	file := filepath.Join(tree, "deploy", "packaging", "files", "server.properties")
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, append(text, "\n# This line is new.\n"...), 0o644); err != nil {
		t.Fatal(err)
	}
	must(t, exec.Command("git", "-C", tree, "-c", "user.name=test", "-c", "user.email=test@localhost",
		"commit", "--quiet", "--all", "--message=Other defaults"))
}

// makePackages runs the build commands in a clone and returns the output directory.
func makePackages(t *testing.T, tree string, lines ...string) string {
	t.Helper()
	build := exec.CommandContext(t.Context(), "sh", "-ec", strings.Join(lines, "\n"))
	build.Dir = tree
	must(t, build)
	return filepath.Join(tree, "dist")
}

// one returns the only file in dir that matches pattern.
func one(t *testing.T, dir, pattern string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(found) != 1 {
		t.Fatalf("%s in %s: %v, %v", pattern, dir, found, err)
	}
	return found[0]
}

// must runs a command that must succeed, and returns its standard output.
func must(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := output(cmd)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// output runs a command and returns its standard output. An error includes both output streams.
func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", strings.Join(cmd.Args, " "), err, out, stderr.String())
	}
	return strings.TrimSpace(string(out)), nil
}
