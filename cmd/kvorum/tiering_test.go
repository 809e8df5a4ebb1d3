package main

import (
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

func TestLocalRetentionWithoutTieringWarns(t *testing.T) {
	t.Parallel()
	const warning = "warning: local.retention.ms has no effect without remote.storage.enable=true\n"
	broker, topic := sharedBroker(t), uniqueName("plain")
	mustRun(t, broker, "topic create "+topic)
	for command, want := range map[string]string{
		"create new --dry-run -c local.retention.ms=1000":                                warning,
		"create new --dry-run -c local.retention.ms=1000 -c remote.storage.enable=false": warning,
		"create new --dry-run -c local.retention.ms=-2":                                  "",
		"alter-config " + topic + " --set local.retention.ms=1000":                       warning,
		"alter-config " + topic + " --set local.retention.ms=-2":                         "",
	} {
		if r := kvorum(t, append(strings.Fields("topic "+command), "-b", broker)...); r.code != exit.OK || r.stderr != want {
			t.Errorf("%s: %+v", command, r)
		}
	}
}

func TestFinalizeExplainsItsEffect(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t)
	if out := mustRun(t, broker, "cluster restore finalize --dry-run"); strings.Contains(out, "is finalized") {
		t.Errorf("the dry run printed:\n%s", out)
	}
	out := mustRun(t, broker, "cluster restore finalize --yes")
	if !strings.Contains(out, "kvorum.remote.storage.delete.inherited is true") || !strings.Contains(out, "Remove the source's prefix yourself") {
		t.Errorf("the command printed:\n%s", out)
	}
}
