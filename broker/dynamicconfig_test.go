package broker

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"kvorum/config"
)

// TestIneffectiveConfigsAreLoggedOnce checks that a dynamic config without effect is logged exactly once.
func TestIneffectiveConfigsAreLoggedOnce(t *testing.T) {
	var logs bytes.Buffer
	b := &Broker{logger: slog.New(slog.NewTextHandler(&logs, nil))}
	var none config.Layers
	ineffective := config.Layers{Cluster: map[string]string{"log.preallocate": "true", "num.replica.fetchers": "2"}}
	other := config.Layers{Cluster: map[string]string{"log.preallocate": "true", "num.replica.fetchers": "3"}}
	b.logConfigNotices(&none, &ineffective)
	b.logConfigNotices(&ineffective, &other)
	b.logConfigNotices(&other, &none)
	if text := logs.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "keys=[log.preallocate]") {
		t.Errorf("want one log line about log.preallocate, got:\n%s", text)
	}
}

func TestOnlyAThrottleChangeSkipsTheOtherConfigs(t *testing.T) {
	const rate, keystore = "leader.replication.throttled.rate", "listener.name.clients.ssl.keystore.location"
	type configs = map[string]string
	for name, c := range map[string]struct {
		before, now config.Layers
		want        bool
	}{
		"rate set":       {now: config.Layers{Broker: configs{rate: "1"}}, want: true},
		"rate deleted":   {before: config.Layers{Broker: configs{rate: "1"}}, want: true},
		"same value":     {before: config.Layers{Broker: configs{rate: "1"}}, now: config.Layers{Broker: configs{rate: "1"}}},
		"broker config":  {now: config.Layers{Broker: configs{rate: "1", "num.replica.fetchers": "2"}}},
		"cluster config": {now: config.Layers{Broker: configs{rate: "1"}, Cluster: configs{"num.replica.fetchers": "2"}}},
		"same keystore":  {before: config.Layers{Broker: configs{keystore: "a.pem"}}, now: config.Layers{Broker: configs{rate: "1", keystore: "a.pem"}}},
	} {
		if got := onlyThrottleChanged(&c.before, &c.now); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
