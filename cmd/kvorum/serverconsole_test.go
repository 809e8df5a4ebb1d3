package main

import (
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/node"
)

// runConsole runs a node with a console.
func runConsole(t *testing.T, lines ...string) node.Serving {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "server.properties")
	clitest.WriteFile(t, file, strings.Join(append([]string{
		"process.roles=broker,controller", "node.id=1", "controller.quorum.bootstrap.servers=127.0.0.1:0", "controller.listener.names=CONTROLLER",
		"kvorum.metrics.listener=127.0.0.1:0", "kvorum.console.enable=true", "log.dirs=" + filepath.ToSlash(filepath.Join(dir, "data")),
	}, lines...), "\n"))
	if r := kvorum(t, "storage", "format", "-t", clitest.ClusterID, "-c", file, "--standalone", "--add-scram", "SCRAM-SHA-512=[name=boss,password=boss]",
		"--add-scram", "SCRAM-SHA-512=[name=anna,password=anna]"); r.code != exit.OK {
		t.Fatalf("format: %+v", r)
	}
	at, _ := startNode(t, file, slog.DiscardHandler)
	return at
}

// consoleNode is like runConsole, but returns a function that sends requests to the console.
func consoleNode(t *testing.T, lines ...string) func(method, path, user string) (int, string) {
	t.Helper()
	at := runConsole(t, lines...)
	client := http.Client{Transport: &http.Transport{}}
	t.Cleanup(client.CloseIdleConnections)
	return func(method, path, user string) (int, string) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+at.HTTP.String()+path, strings.NewReader(url.Values{"name": {"x"}}.Encode()))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		if user != "" {
			req.SetBasicAuth(user, user)
		}
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, string(text)
	}
}

// TestConsoleOfANode checks authorization in a node's console. In an unsecured cluster, any visitor can see everything and change nothing. In a
// secured cluster, each user is limited by their own ACLs, although the node itself and any client of the inter-broker listener are super users.
func TestConsoleOfANode(t *testing.T) {
	t.Parallel()
	type try struct {
		method, path, user string
		status             int
		contains           string
	}
	for name, c := range map[string]struct {
		lines []string
		tries []try
	}{
		"unsecured": {[]string{"listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"}, []try{
			{"GET", "/api/v1/cluster", "", http.StatusOK, `"health"`},
			{"GET", "/api/v1/quorum/changes", "", http.StatusOK, `"events"`},
			{"POST", "/api/v1/topics", "", http.StatusForbidden, "kvorum.console.changes.enable"},
			{"GET", "/ready", "", http.StatusOK, `"ready":true`},
			{"GET", "/metrics", "", http.StatusOK, "kafka_server_broker_state 3"},
		}},
		"secured": {[]string{
			"listeners=INSIDE://127.0.0.1:0,CLIENTS://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "inter.broker.listener.name=INSIDE",
			"listener.security.protocol.map=INSIDE:PLAINTEXT,CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "sasl.enabled.mechanisms=SCRAM-SHA-512",
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS;User:boss",
			"kvorum.console.changes.enable=true", "connection.failed.authentication.delay.ms=1",
		}, []try{
			{"GET", "/", "", http.StatusForbidden, `type="password"`},
			{"GET", "/topics", "", http.StatusForbidden, `type="password"`},
			{"GET", "/api/v1/quorum/changes", "", http.StatusForbidden, "authenticate with"},
			{"POST", "/api/v1/topics", "", http.StatusForbidden, "authenticate with"},
			{"GET", "/api/v1/topics", "unknown", http.StatusForbidden, "error"},
			{"GET", "/api/v1/quorum/changes", "anna", http.StatusForbidden, "CLUSTER_ACTION"},
			{"POST", "/api/v1/topics", "anna", http.StatusForbidden, "error"},
			{"POST", "/api/v1/topics", "boss", http.StatusOK, `"plan"`},
			{"GET", "/api/v1/quorum/changes", "boss", http.StatusOK, `"events"`},
			{"GET", "/ready", "", http.StatusOK, `"ready":true`},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			request := consoleNode(t, c.lines...)
			for _, try := range c.tries {
				if status, text := request(try.method, try.path, try.user); status != try.status || !strings.Contains(text, try.contains) {
					t.Errorf("%s %s as %q: got %d, want %d with %q: %s", try.method, try.path, try.user, status, try.status, try.contains, text)
				}
			}
		})
	}
}
