package node

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// TestConsoleListenerSelection checks that users must log in as soon as any listener of any broker requires SASL, and that the console never falls
// back to a less secure listener.
func TestConsoleListenerSelection(t *testing.T) {
	const own = 1
	for _, c := range []struct {
		brokers    string // NAME:PROTOCOL listeners per broker; INSIDE is the inter-broker listener
		authorizer bool
		provider   *config.ConsoleOAuth
		want       string
	}{
		{"", false, nil, errNoBrokers.Error()},
		{"OUT:PLAINTEXT INSIDE:PLAINTEXT", false, nil, "INSIDE [] [b1:2]"},
		{"INSIDE:PLAINTEXT OUT:SSL", false, nil, "OUT [] [b1:2]"},
		{"INSIDE:SSL OUT:SSL", false, nil, "INSIDE [] [b1:1]"},
		{"INSIDE:PLAINTEXT", true, nil, errNoLogin.Error()},
		{"INSIDE:PLAINTEXT OUT:SASL_SSL", false, nil, "OUT [SCRAM-SHA-512 SCRAM-SHA-256 PLAIN] [b1:2]"},
		{"INSIDE:SASL_SSL OUT:SASL_PLAINTEXT", true, nil, "OUT [SCRAM-SHA-512 SCRAM-SHA-256] [b1:2]"},
		{"INSIDE:PLAINTEXT | INSIDE:PLAINTEXT OUT:SASL_SSL", false, nil, "OUT [SCRAM-SHA-512 SCRAM-SHA-256 PLAIN] [b2:2]"},
		{"| INSIDE:PLAINTEXT | INSIDE:PLAINTEXT", false, nil, "INSIDE [] [b2:1 b3:1]"},
		{"OUT:SASL_PLAINTEXT TLS:SASL_SSL INSIDE:SASL_SSL", true, &config.ConsoleOAuth{}, "TLS [SCRAM-SHA-512 SCRAM-SHA-256 PLAIN OAUTHBEARER] [b1:2]"},
		{"OUT:SASL_PLAINTEXT INSIDE:SSL", true, &config.ConsoleOAuth{}, "OUT [SCRAM-SHA-512 SCRAM-SHA-256] [b1:1]"},
	} {
		cfg := &config.Node{ID: own, InterBrokerListener: "INSIDE", Authorizer: c.authorizer, ConsoleOAuth: c.provider, MetricsListener: &config.Endpoint{}}
		im := registered(t, c.brokers)
		got := ""
		if d, err := consoleAccess(cfg, im); err != nil {
			got = err.Error()
		} else {
			got = fmt.Sprint(d.Listener, " ", d.Mechanisms, " ", addressesOf(cfg, im, d.Listener))
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.brokers, got, c.want)
		}
	}
}

// registered returns an image with one broker for each non-empty part of the |-separated list brokers.
func registered(t *testing.T, brokers string) *image.Image {
	t.Helper()
	d := image.NewDelta(image.Empty())
	for i, text := range strings.Split(brokers, "|") {
		r := &record.RegisterBrokerRecord{BrokerID: kafka.BrokerID(i + 1), BrokerEpoch: 1}
		for n, l := range strings.Fields(text) {
			name, protocol, _ := strings.Cut(l, ":")
			parsed, _ := kafka.ParseSecurityProtocol(protocol)
			r.EndPoints = append(r.EndPoints, record.Endpoint{Name: name, Host: fmt.Sprint("b", i+1), Port: uint16(n + 1), SecurityProtocol: int16(parsed)})
		}
		if r.EndPoints == nil {
			continue
		}
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	return d.Apply(image.Position{Offset: 1})
}

// TestConsoleHasNoNodeCredentials checks that the properties for verifying broker certificates contain no credentials.
func TestConsoleHasNoNodeCredentials(t *testing.T) {
	cfg := &config.Node{ID: 9, InterBrokerListener: "INSIDE", Peers: map[string]map[string]string{"INSIDE": {
		"security.protocol": "SSL", "ssl.truststore.location": "ca.pem", "ssl.keystore.location": "node.pem", "sasl.jaas.config": "secret",
	}}}
	got := trustedAt(cfg, kafka.Endpoint{Listener: "OUT", Security: kafka.SASLSSL})
	if len(got) != 2 || got["security.protocol"] != "SSL" || got["ssl.truststore.location"] != "ca.pem" {
		t.Errorf("%v", got)
	}
}

// TestConsoleUnavailable checks that there is no console if it is disabled or the node is starting, and that the cause of a creation failure goes to
// the log and not to the client.
func TestConsoleUnavailable(t *testing.T) {
	var log bytes.Buffer
	o := &Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), Console: func(*ConsoleAccess) (Console, error) { return nil, errors.New("open ca.pem") }}
	if newConsolePort(&config.Node{}, o, nil, nil) != nil {
		t.Error("got a console although it is disabled")
	}
	p := newConsolePort(&config.Node{Console: true, MetricsListener: &config.Endpoint{}}, o, nil, nil)
	p.follow(nil, nil)
	if _, err := p.current(); !errors.Is(err, errNotServing) || log.Len() > 0 {
		t.Errorf("got error %v and log %s", err, &log)
	}
	im := registered(t, "INSIDE:PLAINTEXT")
	metadata := func() *image.Image { return im }
	p.metadata.Store(&metadata)
	if _, err := p.current(); !errors.Is(err, errConsoleFailed) || !strings.Contains(log.String(), "open ca.pem") {
		t.Errorf("got error %v and log %s", err, &log)
	}
}

// TestConsoleRecreatedAfterBrokerRegisters checks that a page request before the node's broker has registered does not permanently leave the console
// without charts and certificate login.
func TestConsoleRecreatedAfterBrokerRegisters(t *testing.T) {
	var watchers []string
	o := &Options{Logger: slog.New(slog.DiscardHandler), Console: func(d *ConsoleAccess) (Console, error) {
		watchers = append(watchers, d.WatcherBroker)
		return struct{ Console }{}, nil
	}}
	inside := config.Listener{Name: "INSIDE", Security: kafka.SASLPlaintext}
	cfg := &config.Node{ID: 1, Console: true, InterBrokerListener: "INSIDE", MetricsListener: &config.Endpoint{},
		Broker: &config.Broker{InterBroker: "INSIDE", Listeners: []config.Listener{inside}}}
	p := newConsolePort(cfg, o, nil, nil)
	for _, brokers := range []string{"| INSIDE:SASL_PLAINTEXT", "INSIDE:SASL_PLAINTEXT | INSIDE:SASL_PLAINTEXT"} {
		im := registered(t, brokers)
		metadata := func() *image.Image { return im }
		p.metadata.Store(&metadata)
		if _, err := p.current(); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(watchers, []string{"", "b1:1"}) {
		t.Errorf("got watcher addresses %q", watchers)
	}
}
