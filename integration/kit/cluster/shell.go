package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/config"
)

// The documentation uses the hosts 10.0.0.1, 10.0.0.2 and so on, and the ports 9091 to 9099.
const (
	documentedNetwork   = "10.0.0."
	documentedFirstPort = 9091
	documentedPorts     = 9
)

// commandTimeout limits one command, and each wait for a command to succeed.
const commandTimeout = 2 * time.Minute

// Shell runs command lines as an operator does on one machine. It has a working directory and
// profiles of its own, and both kvorum and ./kvorum are the binary under test.
type Shell struct {
	Dir string

	t         testing.TB
	addresses *strings.Replacer
}

// NewShell returns a shell in a new directory. In every command line, it replaces the
// documentation's hosts with hosts, and its ports with those from firstPort on.
func NewShell(t testing.TB, binary string, hosts []string, firstPort int) *Shell {
	t.Helper()
	var pairs []string
	for i, host := range hosts {
		pairs = append(pairs, fmt.Sprint(documentedNetwork, i+1), host)
	}
	for i := range documentedPorts {
		pairs = append(pairs, fmt.Sprint(":", documentedFirstPort+i), fmt.Sprint(":", firstPort+i))
	}
	s := &Shell{Dir: t.TempDir(), t: t, addresses: strings.NewReplacer(pairs...)}
	s.Install(binary)
	return s
}

// Install makes binary the shell's kvorum.
func (s *Shell) Install(binary string) {
	s.t.Helper()
	link := filepath.Join(s.Dir, "kvorum")
	binary, err := filepath.Abs(binary)
	if err = errors.Join(err, os.RemoveAll(link), os.Symlink(binary, link)); err != nil {
		s.t.Fatal(err)
	}
}

// On returns a shell on a node's machine, in the node's directory. It has no profile.
func (s *Shell) On(n *Node) *Shell {
	s.t.Helper()
	remote := &Shell{Dir: n.Dir, t: s.t, addresses: s.addresses}
	remote.Install(n.Binary)
	return remote
}

// Localize replaces the documentation's addresses in a text with the test's addresses.
func (s *Shell) Localize(text string) string { return s.addresses.Replace(text) }

// Run runs a command line and returns its standard output and standard error together. If the
// exit status is not 0, the error wraps an *exec.ExitError and includes the line and its output.
func (s *Shell) Run(ctx context.Context, line string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", s.Localize(line))
	cmd.Dir, cmd.WaitDelay = s.Dir, 10*time.Second // The delay also limits reading the output after a normal exit, which a busy machine can slow down.
	cmd.Env = append(os.Environ(), "PATH="+s.Dir+":"+os.Getenv("PATH"), "HOME="+s.Dir, "XDG_CONFIG_HOME=", "KVORUM_PROFILE=")
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", line, err, out)
	}
	return string(out), err
}

// Must runs a command line that has to exit with status 0, and returns its output.
func (s *Shell) Must(ctx context.Context, line string) string {
	s.t.Helper()
	out, err := s.Run(ctx, line)
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

// Await repeats a command line until its output contains want, whatever its exit status, and
// returns that output.
func (s *Shell) Await(ctx context.Context, line, want string) (out string) {
	s.t.Helper()
	err := Until(ctx, commandTimeout, func(context.Context) error {
		if out, _ = s.Run(ctx, line); !strings.Contains(out, want) { // Many commands report a problem with exit status 2.
			return fmt.Errorf("%s does not print %q:\n%s", line, want, out)
		}
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

// Properties parses a properties file. The name is relative to the shell's directory.
func (s *Shell) Properties(name string) map[string]string {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join(s.Dir, name))
	if err != nil {
		s.t.Fatal(err)
	}
	properties, err := config.Parse(string(text))
	if err != nil {
		s.t.Fatal(err)
	}
	return properties.Map()
}
