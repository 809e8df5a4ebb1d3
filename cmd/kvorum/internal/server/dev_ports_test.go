package server

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/quorum"
)

// startDev runs a development cluster whose default controller and console ports are busy. It returns the banner and a function that stops the node.
func startDev(t *testing.T, dir string, busy uint16) (banner string, stop func()) {
	t.Helper()
	f := &devFlags{dir: dir, listen: loopback, controllerPort: busy, consolePort: busy}
	f.movablePorts = []*uint16{&f.controllerPort, &f.consolePort}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	printed, stdout := io.Pipe()
	cmd := &cobra.Command{}
	cmd.SetContext(ctx)
	cmd.SetOut(stdout)
	ended := make(chan error, 1)
	go func() {
		ended <- f.serve(cmd, slog.New(slog.DiscardHandler))
		_ = stdout.Close()
	}()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	for lines := bufio.NewScanner(printed); !strings.Contains(banner, "Try next") && lines.Scan(); {
		banner += lines.Text() + "\n"
	}
	return banner, stop
}

func TestDevPicksFreePorts(t *testing.T) {
	taken, err := net.Listen("tcp", loopback+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	busy, dir := taken.Addr().(*net.TCPAddr).AddrPort().Port(), t.TempDir()
	check := func(banner string) (clusterID string) {
		t.Helper()
		m := regexp.MustCompile(`connect to (\S+) \(cluster (\S+),.*\n  Web console: (\S+)\n  Controller:  (\S+)\n  Try next: `).FindStringSubmatch(banner)
		if m == nil || !strings.Contains(banner, os.Args[0]) { // The suggested command must run the same program.
			t.Fatalf("unexpected banner:\n%s", banner)
		}
		status, err := quorum.Describe(t.Context(), admin.Access{Brokers: []string{m[1]}, ThroughBrokers: true, Timeout: consoleRequestTimeout})
		if err != nil || status.ClusterID != m[2] || status.Voters[0].Address != m[4] {
			t.Fatalf("the quorum is %+v (%v), but the banner is:\n%s", status, err, banner)
		}
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		resp, err := client.Get(m[3] + "api/v1/topics")
		if err != nil {
			t.Fatal(err)
		}
		if _ = resp.Body.Close(); resp.StatusCode != http.StatusOK {
			t.Errorf("the console responds with %s", resp.Status)
		}
		return m[2]
	}
	first, stop := startDev(t, dir, busy)
	second, _ := startDev(t, t.TempDir(), busy)
	id := check(first)
	if check(second) == id {
		t.Error("two instances have the same cluster ID")
	}
	stop()
	if restarted, _ := startDev(t, dir, busy); check(restarted) != id {
		t.Error("the cluster ID changed after a restart")
	}
	// The first voter set has the busy port. A broker that connects to it waits for a timeout, or reaches the controller of another cluster.
	if err := taken.(*net.TCPListener).SetDeadline(time.Now().Add(50 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if conn, err := taken.Accept(); err == nil {
		_ = conn.Close()
		t.Error("a node connected to the process that has its default port")
	}
}

func TestDevOverrides(t *testing.T) {
	f := devFlags{dir: t.TempDir(), listen: loopback, overrides: []string{"group.initial.rebalance.delay.ms=7", "kvorum.metrics.listener=0.0.0.0:9080"}}
	cfg, err := f.node()
	if err != nil {
		t.Fatal(err)
	}
	if got := cfg.Static["group.initial.rebalance.delay.ms"]; got != "7" {
		t.Errorf("got %s, want the override to replace the development default", got)
	}
	if warnings := f.warnings(cfg); len(warnings) != 1 || !strings.Contains(warnings[0], "port 9080 on 0.0.0.0") {
		t.Errorf("got warnings %q, want one about the exposed console", warnings)
	}
}

func TestDevMovesADefaultPortThatTheUserChose(t *testing.T) {
	f := &devFlags{port: defaultControllerPort, controllerPort: defaultControllerPort, consolePort: defaultConsolePort}
	f.movablePorts = []*uint16{&f.controllerPort, &f.consolePort}
	if f.avoidChosenPorts(); f.port != defaultControllerPort || f.controllerPort != 0 || f.consolePort != defaultConsolePort {
		t.Errorf("got ports %d, %d and %d, want only the controller to move", f.port, f.controllerPort, f.consolePort)
	}
}

func TestBannerRepeatsHowTheProgramWasStarted(t *testing.T) {
	const goRun = "go run ./cmd/kvorum"
	for program, want := range map[string]string{
		"kvorum":                              "kvorum",
		"./kvorum":                            "./kvorum",
		"/opt/my tools/kvorum":                "'/opt/my tools/kvorum'",
		"/srv/go-build/kvorum":                "/srv/go-build/kvorum",
		"/tmp/go-build123456/b001/exe/kvorum": goRun,
		"/cache/go-build/0a/" + strings.Repeat("0a", 32) + "-d/kvorum": goRun,
	} {
		if got := invocation(program); got != want {
			t.Errorf("invocation(%q) = %q, want %q", program, got, want)
		}
	}
}
