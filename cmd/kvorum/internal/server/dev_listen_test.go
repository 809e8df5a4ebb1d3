package server

import (
	"strings"
	"testing"
)

// TestDevRejectsInvalidAddresses checks that the error for an invalid address names the flag, not a line of the generated configuration.
func TestDevRejectsInvalidAddresses(t *testing.T) {
	for _, c := range []struct{ listen, advertise, want string }{
		{"127.0.0.1:9092", "", "invalid --listen 127.0.0.1:9092: "},
		{"0.0.0.0", "http://dev.example:9092", "invalid --advertise http://dev.example:9092: "},
		{"0.0.0.0", "0.0.0.0", "invalid --advertise 0.0.0.0: "},
		{"0.0.0.0", "dev.example:", "invalid --advertise dev.example:: "},
		{"0.0.0.0", "a,b", "invalid --advertise a,b: "},
	} {
		f := devFlags{listen: c.listen, advertise: c.advertise, port: 9092, controllerPort: 9093, dir: t.TempDir()}
		if _, err := f.node(); err == nil || !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("--listen %s --advertise %s: got %v, want an error that starts with %q", c.listen, c.advertise, err, c.want)
		}
	}
}

// TestDevListens checks the listeners and the advertised address of `kvorum dev`, and whether it prints the security warning.
func TestDevListens(t *testing.T) {
	for _, c := range []struct {
		name              string
		flags             devFlags
		clients, listener string
		warns             bool
	}{
		{"loopback", devFlags{listen: "127.0.0.1"}, "127.0.0.1:9092", "PLAINTEXT 127.0.0.1:9092", false},
		{"host name", devFlags{listen: "localhost", advertise: "dev.example"}, "dev.example:9092", "PLAINTEXT localhost:9092", false},
		{"all interfaces", devFlags{listen: "0.0.0.0", advertise: "host.docker.internal"}, "host.docker.internal:9092",
			"PLAINTEXT 0.0.0.0:9092, LOCAL 127.0.0.1:0", true},
		{"behind a forwarded port", devFlags{listen: "::", advertise: "localhost:29092"}, "localhost:29092", "PLAINTEXT [::]:9092, LOCAL 127.0.0.1:0", true},
		{"one address", devFlags{listen: "192.0.2.1"}, "192.0.2.1:9092", "PLAINTEXT 192.0.2.1:9092, LOCAL 127.0.0.1:9092", true},
		{"one address, advertised as another", devFlags{listen: "192.0.2.1", advertise: "fd00::1"}, "[fd00::1]:9092",
			"PLAINTEXT 192.0.2.1:9092, LOCAL 127.0.0.1:9092", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.flags.port, c.flags.controllerPort, c.flags.dir = 9092, 9093, t.TempDir()
			cfg, err := c.flags.node()
			if err != nil {
				t.Fatal(err)
			}
			var listeners []string
			for _, l := range cfg.Broker.Listeners {
				listeners = append(listeners, l.Name+" "+l.Bind.String())
			}
			if got := strings.Join(listeners, ", "); got != c.listener {
				t.Errorf("the broker listens on %s, want %s", got, c.listener)
			}
			if got := cfg.Broker.Listeners[0].Advertised.String(); got != c.clients {
				t.Errorf("the advertised address is %s, want %s", got, c.clients)
			}
			if cfg.Listeners[0].Bind.Host != loopback {
				t.Errorf("the controller listens on %s, want loopback", cfg.Listeners[0].Bind)
			}
			if cfg.MetricsListener.Host != loopback {
				t.Errorf("the console listens on %s, want loopback", cfg.MetricsListener)
			}
			if warning := strings.Join(c.flags.warnings(cfg), "\n"); strings.Contains(warning, "Any client that can reach") != c.warns {
				t.Errorf("got warning %q, want a warning: %t", warning, c.warns)
			}
		})
	}
}
