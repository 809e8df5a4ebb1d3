package main

import (
	"strings"
	"testing"

	"kvorum/admin"
	"kvorum/admin/quorum"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/kafka"
)

// TestQuorumToolOptions checks the tool's valid and invalid options.
func TestQuorumToolOptions(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t)
	for _, c := range []struct {
		code int
		want string
		args string
	}{
		{exit.OK, "MaxFollowerLag:         0\nMaxFollowerLagTimeMs:   0\n", "--bootstrap-server " + broker + " describe --status"},
		{exit.OK, " ms ago", "describe --replication --human-readable --bootstrap-server " + broker},
		{exit.Failure, "only supported along with --replication", "describe --status --human-readable --bootstrap-server " + broker},
		{exit.Failure, "and not both", "describe --status"},
		{exit.Failure, "did you mean --status?", "describe --state"},
		{exit.Failure, "`kvorum quorum status`", "describe --zookeeper z:2181"},
		{exit.Failure, "Failed to parse --controller-directory-id", "remove-controller --controller-id 3 --controller-directory-id x"},
		{exit.OK, "DRY RUN of removing  KRaft controller 3 with directory id 3u7K0ZQ2S1qxk0m1v8aJWw",
			"remove-controller -i 3 -d 3u7K0ZQ2S1qxk0m1v8aJWw --dry-run --bootstrap-server " + broker},
		{exit.Failure, "is not in the voter set", "remove-controller -i 3 -d 3u7K0ZQ2S1qxk0m1v8aJWw --bootstrap-server " + broker},
		{exit.OK, "DRY RUN of removing KRaft controller 3 with directory id 3u7K0ZQ2S1qxk0m1v8aJWw\nDRY RUN of unregistering KRaft controller 3\n",
			"remove-controller -i 3 -d 3u7K0ZQ2S1qxk0m1v8aJWw --unregister --dry-run --bootstrap-server " + broker},
		{exit.Failure, "run `kafka-cluster.sh unregister-controller --id 3`.",
			"remove-controller -i 3 -d 3u7K0ZQ2S1qxk0m1v8aJWw --unregister --bootstrap-server " + broker},
		{exit.Failure, "You must supply the configuration file", "add-controller --dry-run"},
	} {
		r := kvorum(t, append([]string{"compat", "kafka-metadata-quorum"}, strings.Fields(c.args)...)...)
		if output := r.stdout + r.stderr; r.code != c.code || !strings.Contains(output, c.want) {
			t.Errorf("%s: got exit status %d, want %d; got output %q, want it to contain %q", c.args, r.code, c.code, output, c.want)
		}
	}
}

// TestUnregisterController checks, through a broker, that neither the active controller nor an unregistered controller can be unregistered.
func TestUnregisterController(t *testing.T) {
	t.Parallel()
	access := admin.Access{Brokers: []string{sharedBroker(t)}, Timeout: tool.Timeout}
	described, _, err := access.DescribeQuorum(t.Context(), false)
	if err != nil {
		t.Fatal(err)
	}
	active := described.Topics[0].Partitions[0].LeaderID
	for id, want := range map[int32]string{active: "cannot unregister itself", 77: "is not currently registered"} {
		if err := quorum.UnregisterController(t.Context(), access, kafka.NodeID(id), false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("controller %d: got %v, want %q", id, err, want)
		}
	}
}
