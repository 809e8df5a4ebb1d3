package getstarted

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/manual"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/process"
	"kvorum/internal/testkit/testtier"
)

// The commands that the test does not simply run to completion.
const (
	buildCommand   = "go build -o kvorum ./cmd/kvorum"
	devCommand     = "./kvorum dev"
	consoleCommand = "./kvorum console"
)

// installers are the programs that start a block of commands that downloads a client library.
var installers = []string{"mvn", "python3"}

// processTimeout limits the wait for a background process to start or stop.
const processTimeout = time.Minute

var (
	devReady     = regexp.MustCompile(`(?m)^Kafka clients can connect to (\S+) .*\n(?:  .*\n)*  Try next: .*\n`)
	consoleReady = regexp.MustCompile(`(?m)^(http://\S+)\n`)
)

// terminal follows the steps of a page as a reader does.
type terminal struct {
	*cluster.Shell
	t *testing.T

	// These addresses replace 127.0.0.1 with the ports 9092, 9093, 9080 and 8080. They are not set for a secured cluster.
	broker, controller, devConsole, console netip.AddrPort
	background                              []*process.Process
}

// newTerminal returns a terminal for pages that start `kvorum dev`. A profile directs every command to the reserved port instead of the default one.
func newTerminal(t *testing.T) *terminal {
	t.Helper()
	reserve := func() netip.AddrPort { return netip.MustParseAddrPort(loopback.Address(t)) }
	term := &terminal{t: t, broker: reserve(), controller: reserve(), devConsole: reserve(), console: reserve()}
	// The shell's range of ports starts at the one that replaces 9091.
	term.Shell = cluster.NewShell(t, cluster.Binary(t), []string{term.broker.Addr().String()}, int(term.broker.Port())-1)
	term.Must(t.Context(), "./kvorum profile create dev --brokers "+term.broker.String())
	return term
}

// follow saves the files of a step, runs its commands and checks their output.
func (term *terminal) follow(s step) {
	term.t.Helper()
	term.prepare(s)
	if installs(s) {
		return
	}
	sample := strings.NewReplacer("127.0.0.1:8080", term.console.String(), "127.0.0.1:9080", term.devConsole.String()).Replace(term.Localize(s.output))
	pattern, printed := `\A`+outputPattern(sample)+`\z`, ""
	for _, c := range s.Commands {
		switch {
		case c.Line == buildCommand: // The shell already has the binary.
		case strings.HasPrefix(c.Line, devCommand):
			printed += term.startDev(c.Line)
		case strings.HasPrefix(c.Line, consoleCommand):
			printed += term.startConsole(c.Line)
		default:
			printed += term.stdout(c.Line)
		}
	}
	if s.output != "" && !regexp.MustCompile(pattern).MatchString(printed) {
		term.t.Fatalf("%s: %q printed:\n%s\nThe page shows:\n%s", s.Heading, s.Commands, printed, sample)
	}
}

// prepare saves the files of a step. If the step installs a client library, prepare also makes the library available in the shell's directory.
func (term *terminal) prepare(s step) {
	term.t.Helper()
	for name, text := range s.files {
		if err := os.WriteFile(filepath.Join(term.Dir, name), []byte(term.Localize(text)), 0o644); err != nil {
			term.t.Fatal(err)
		}
	}
	if !installs(s) {
		return
	}
	dir := installed(term.t, s)
	entries, err := os.ReadDir(dir)
	if err != nil {
		term.t.Fatal(err)
	}
	for _, e := range entries {
		if e.IsDir() {
			if err := os.Symlink(filepath.Join(dir, e.Name()), filepath.Join(term.Dir, e.Name())); err != nil {
				term.t.Fatal(err)
			}
		}
	}
}

func installs(s step) bool { return slices.Contains(installers, program(s.Commands[0])) }

func program(c manual.Command) string { return strings.Fields(c.Line)[0] }

// installed runs a step in the cache of client libraries and returns its directory there. The directory is named after a hash of the step, so the
// download is repeated only if the page changes.
func installed(t *testing.T, s step) string {
	t.Helper()
	hash := sha256.Sum256(fmt.Append(nil, s.Commands, s.files))
	dir, err := peer.Installed(fmt.Sprintf("get-started-%x", hash[:8]), []string{program(s.Commands[0])}, func(dir string) error {
		for name, text := range s.files {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
				return err
			}
		}
		for _, c := range s.Commands {
			cmd := exec.CommandContext(t.Context(), "sh", "-c", c.Line)
			cmd.Dir = dir
			if out, err := cmd.CombinedOutput(); err != nil {
				return fmt.Errorf("%s: %w\n%s", c.Line, err, out)
			}
		}
		return nil
	})
	testtier.Needs(t, "the "+s.Heading+" client", err)
	return dir
}

// stdout runs a command that must succeed, and returns its standard output. Standard error is left out because client libraries log to it.
func (term *terminal) stdout(line string) string {
	term.t.Helper()
	out, err := term.Run(term.t.Context(), "exec 2>stderr.log; "+line)
	if err != nil {
		stderr, readErr := os.ReadFile(filepath.Join(term.Dir, "stderr.log"))
		term.t.Fatalf("%v\n%s", errors.Join(err, readErr), stderr)
	}
	return out
}

// startDev stops the earlier node, starts `kvorum dev` on the reserved ports, and returns the lines that announce the node. It checks that clients
// can use the announced address.
func (term *terminal) startDev(line string) string {
	term.t.Helper()
	term.interrupt()
	ports := fmt.Sprintf(" --port %d --controller-port %d --console-port %d", term.broker.Port(), term.controller.Port(), term.devConsole.Port())
	announced, address := term.start(line+ports, devReady)
	if address != term.broker.String() {
		term.t.Fatalf("%s advertises %s, want %s", line, address, term.broker)
	}
	term.stdout("./kvorum topic list")
	return announced
}

// startConsole starts `kvorum console` on the reserved port, opens the printed URL as a browser does, and returns the line with the URL.
func (term *terminal) startConsole(line string) string {
	term.t.Helper()
	announced, url := term.start(fmt.Sprintf("%s --port %d", line, term.console.Port()), consoleReady)
	jar, err := cookiejar.New(nil)
	if err != nil {
		term.t.Fatal(err)
	}
	browser := &http.Client{Jar: jar, Timeout: processTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := browser.Get(url)
	if err != nil {
		term.t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		term.t.Fatalf("GET %s: %s", url, resp.Status)
	}
	return announced
}

// start runs a command in the background and waits until its output matches ready. It returns the match and its first group.
func (term *terminal) start(line string, ready *regexp.Regexp) (match, group string) {
	term.t.Helper()
	dir := term.t.TempDir()
	p := process.Start(term.t, process.Spec{
		Name: line, Path: "sh", Args: []string{"-c", "exec " + term.Localize(line)}, Dir: term.Dir, Log: filepath.Join(dir, "output.log"),
		Env: []string{"HOME=" + term.Dir, "TMPDIR=" + dir, "XDG_CONFIG_HOME=", "XDG_DATA_HOME=", "KVORUM_PROFILE="},
	})
	term.background = append(term.background, p)
	var found []string
	err := cluster.Until(term.t.Context(), processTimeout, func(context.Context) error {
		if !p.Running() {
			term.t.Fatalf("%s has exited: %v", line, p.Err())
		}
		if found = ready.FindStringSubmatch(p.Tail()); found == nil {
			return fmt.Errorf("%s has printed no line that matches %s", line, ready)
		}
		return nil
	})
	if err != nil {
		term.t.Fatal(err)
	}
	return found[0], found[1]
}

// interrupt presses Ctrl-C in each background process, latest first. Each must exit with status 0.
func (term *terminal) interrupt() {
	term.t.Helper()
	for _, p := range slices.Backward(term.background) {
		p.Signal(syscall.SIGINT)
		select {
		case <-p.Done():
		case <-time.After(processTimeout):
			term.t.Fatalf("process %d did not exit within %v of Ctrl-C", p.PID(), processTimeout)
		}
		if err := p.Err(); err != nil {
			term.t.Fatal(err)
		}
	}
	term.background = nil
}
