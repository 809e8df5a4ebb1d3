//go:build processes

package clients

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"kvorum/config"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testoauth"
	"kvorum/internal/testkit/testtier"
)

const (
	// session is the lifetime of a SASL session (connections.max.reauth.ms).
	session = 3 * time.Second
	// Each client produces loginRecords records and pauses after each. The last record is sent after the session in which the first was sent has
	// expired.
	loginRecords = 8
	loginPause   = session / (loginRecords - 2)
)

// Authentication methods other than the plain SASL mechanisms.
const (
	byCertificate = "certificate"
	byDelegation  = "delegation-token"
)

// authClient is a client library under test.
type authClient struct {
	name   string
	logins []string // supported authentication methods; integration/cluster/security covers Kerberos
	denied string   // the client's text for TOPIC_AUTHORIZATION_FAILED
	run    func(context.Context, []authCase) ([]outcome, error)
}

// outcome is the result of one case.
type outcome struct {
	Name   string `json:"name"`   // name of the case
	Denied string `json:"denied"` // error from producing to the forbidden topic
	Wrong  string `json:"wrong"`  // any unexpected error before that
}

// authClients returns all clients, after it has installed their programs.
func authClients(t *testing.T) []authClient {
	t.Helper()
	passwords := []string{byCertificate, config.Plain, config.ScramSHA256, config.ScramSHA512}
	tokens := append(slices.Clone(passwords), config.OAuthBearer)
	all := append(slices.Clone(tokens), byDelegation)
	driver := peer.Require(t, peer.V43).StartDriver(t)
	python, modules := peer.Python(t), nodeModules(t)
	_, err := exec.LookPath("kcat")
	testtier.Needs(t, "kcat", err)
	java := func(ctx context.Context, e authCase) (denied, err error) { return runJavaAuth(ctx, driver, e) }
	return []authClient{
		{"franz-go", all, "TOPIC_AUTHORIZATION_FAILED", each(runFranzAuth)},
		{"kafka-go", passwords, "Topic Authorization Failed", each(runSegmentAuth)},
		{"sarama", tokens, "The client is not authorized to access this topic", each(runSaramaAuth)},
		{"java", all, "TopicAuthorizationException", each(java)},
		{"kcat", passwords, "Topic authorization failed", each(runKcatAuth)}, // Debian's build has no OAuth provider
		{"confluent-kafka", tokens, "TOPIC_AUTHORIZATION_FAILED", script(program(t, "logins.py")).runner(python)},
		{"kafkajs", tokens, "TOPIC_AUTHORIZATION_FAILED", script(program(t, "logins.js")).runner("node", "NODE_PATH="+modules)},
	}
}

// TestEveryAuthMethod checks that each client authenticates with every method that it supports, over TLS 1.2 and 1.3. The client must produce,
// consume in a group, continue after its session expires, and get Kafka's authorization error for a forbidden topic.
func TestEveryAuthMethod(t *testing.T) {
	testtier.Peers(t)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	provider := testoauth.New(t, time.Hour)
	t.Setenv("JDK_JAVA_OPTIONS", "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="+provider.Tokens+","+provider.Keys)
	all := authClients(t)
	cases := setUpAuthCases(ctx, t, provider, all)
	var wg sync.WaitGroup
	start := time.Now()
	for _, client := range all {
		wg.Go(func() {
			own := cases[client.name]
			outcomes, err := client.run(ctx, own)
			t.Logf("%s took %v for %d cases", client.name, time.Since(start).Round(time.Millisecond), len(own))
			if err != nil {
				t.Errorf("%s: %v", client.name, err)
			}
			for _, e := range own {
				i := slices.IndexFunc(outcomes, func(o outcome) bool { return o.Name == e.Name })
				switch {
				case i < 0:
					t.Errorf("%s reported no outcome", e.Name)
				case outcomes[i].Wrong != "":
					t.Errorf("%s: %s", e.Name, outcomes[i].Wrong)
				case !strings.Contains(outcomes[i].Denied, client.denied):
					t.Errorf("%s: producing to the forbidden topic returned %q, want %q", e.Name, outcomes[i].Denied, client.denied)
				}
			}
		})
	}
	wg.Wait()
}

// each returns a function that runs all of a client's cases concurrently.
func each(run func(context.Context, authCase) (denied, err error)) func(context.Context, []authCase) ([]outcome, error) {
	return func(ctx context.Context, all []authCase) ([]outcome, error) {
		outcomes := make([]outcome, len(all))
		var wg sync.WaitGroup
		for i, e := range all {
			wg.Go(func() {
				denied, err := run(ctx, e)
				outcomes[i] = outcome{Name: e.Name, Denied: fmt.Sprint(denied)}
				if err != nil {
					outcomes[i].Wrong = err.Error()
				}
			})
		}
		wg.Wait()
		return outcomes, nil
	}
}

// concurrently runs write and read in parallel.
func concurrently(ctx context.Context, write, read func(context.Context) error) error {
	both, ctx := errgroup.WithContext(ctx)
	for what, do := range map[string]func(context.Context) error{"write": write, "read": read} {
		both.Go(func() error {
			if err := do(ctx); err != nil {
				return fmt.Errorf("%s: %w", what, err)
			}
			return nil
		})
	}
	return both.Wait()
}

// A writeFunc produces one record and waits for the acknowledgement. A readFunc consumes in the case's group until it receives a record with the
// value last.
type (
	writeFunc func(ctx context.Context, topic, value string) error
	readFunc  func(ctx context.Context, last string) error
)

// use produces and consumes the case's records, and returns the client's error for the forbidden topic as denied.
func (e authCase) use(ctx context.Context, write writeFunc, read readFunc) (denied, err error) {
	err = concurrently(ctx, func(ctx context.Context) error {
		for i := range e.Records {
			if err := write(ctx, e.Name, fmt.Sprint(i)); err != nil {
				return fmt.Errorf("record %d: %w", i, err)
			}
			time.Sleep(loginPause)
		}
		return nil
	}, func(ctx context.Context) error { return read(ctx, fmt.Sprint(e.Records-1)) })
	if err != nil {
		return nil, err
	}
	return write(ctx, e.Forbidden, "denied"), nil
}
