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
