//go:build linux

package install

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"kvorum/integration/kit/peer"
)

// lastRelease is the commit whose Debian package is installed first and then upgraded.
const lastRelease = "9e5e26f"

// TestPackages builds the packages of the last release and of this commit in clones, then installs, uses, upgrades and removes them.
//
// It downloads a Debian system and builds for every platform, so it runs only if KVORUM_PACKAGES is set.
func TestPackages(t *testing.T) {
	if os.Getenv("KVORUM_PACKAGES") == "" {
		t.Skip("skipped: set KVORUM_PACKAGES=1 to build and install the packages (make test-package)")
	}
	peer.Available(t, "a minimal Debian system", checkDebianPrerequisites())
	work := t.TempDir()
	root, bootstrapped := filepath.Join(work, "debian"), make(chan error, 1)
	go func() {
		_, err := output(exec.CommandContext(t.Context(), "mmdebstrap", "--quiet", "--variant=essential", "--include=adduser", "bookworm", root))
		bootstrapped <- err
	}()
	before := clone(t, filepath.Join(work, "before"))
	must(t, exec.Command("git", "-C", before, "checkout", "--quiet", lastRelease))
	this := clone(t, filepath.Join(work, "this"))
	changeDefaults(t, this)
	older, newer := makePackages(t, before, "PLATFORMS=linux/"+runtime.GOARCH), makePackages(t, this)
	peer.Available(t, "a minimal Debian system", <-bootstrapped)
	t.Run("Debian", func(t *testing.T) {
		runScript(t, "debian.sh", root, one(t, older, "*.deb"), one(t, newer, "*_"+runtime.GOARCH+".deb"))
	})
	t.Run("Image", func(t *testing.T) {
		image := unpack(t, one(t, newer, "*_linux_"+runtime.GOARCH+".oci.tar"), filepath.Join(work, "image"))
		command := strings.Join(append(image.Entrypoint, image.Cmd...), " ")
		runScript(t, "image.sh", image.root, image.User, strings.Join(image.Env, " "), command, strings.Join(documentedVariables(t, this), " "))
	})
	for _, platform := range []string{"linux/amd64", "linux/arm64", "darwin/amd64", "darwin/arm64"} {
		t.Run(platform, func(t *testing.T) { checkArchive(t, newer, platform) })
	}
	t.Run("Checksums", func(t *testing.T) {
		check := exec.Command("sha256sum", "--check", "--strict", "SHA256SUMS")
		check.Dir = newer
		must(t, check)
	})
}

// checkDebianPrerequisites returns an error if this machine cannot bootstrap a Debian system in a directory.
func checkDebianPrerequisites() error {
	if os.Geteuid() != 0 {
		return errors.New("installing packages requires root, even into a directory")
	}
	for _, program := range []string{"mmdebstrap", "unshare", "ip", "make"} {
		if _, err := exec.LookPath(program); err != nil {
			return err
		}
	}
	return nil
}

// clone clones this repository through a file URL, so the clone contains only committed changes.
func clone(t *testing.T, to string) string {
	t.Helper()
	top, err := output(exec.Command("git", "rev-parse", "--show-toplevel"))
	if err != nil {
		t.Fatal(err)
	}
	must(t, exec.Command("git", "clone", "--quiet", "file://"+top, to))
	return to
}

// changeDefaults commits a change to the packaged config file, so that an upgrade must choose between the new file and the operator's.
func changeDefaults(t *testing.T, tree string) {
	t.Helper()
	file := filepath.Join(tree, "packaging", "files", "server.properties")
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

// makePackages runs `make package` and returns the output directory.
func makePackages(t *testing.T, tree string, variables ...string) string {
	t.Helper()
	must(t, exec.Command("make", append([]string{"-C", tree, "package"}, variables...)...))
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

// runScript runs a testdata script in new network, mount and PID namespaces, so that all ports are free and none of its processes or mounts outlives
// it.
func runScript(t *testing.T, script string, args ...string) {
	t.Helper()
	command := append([]string{"--net", "--mount", "--pid", "--fork", "--kill-child", "bash", filepath.Join("testdata", script)}, args...)
	out, err := exec.CommandContext(t.Context(), "unshare", command...).CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatalf("%s: %v", script, err)
	}
}

func must(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if _, err := output(cmd); err != nil {
		t.Fatal(err)
	}
}

// output runs a command and returns its standard output. An error includes the command's standard error.
func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(cmd.Args, " "), err, stderr.String())
	}
	return strings.TrimSpace(string(out)), nil
}
