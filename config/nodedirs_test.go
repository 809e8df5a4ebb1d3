package config_test

import (
	"slices"
	"testing"

	"kvorum/config"
)

func TestDefaultLogDirIsReportedOnlyIfItHoldsData(t *testing.T) {
	const (
		common     = "node.id=1\ncontroller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=127.0.0.1:9093\n"
		broker     = common + "process.roles=broker\nlisteners=PLAINTEXT://127.0.0.1:9092\n"
		controller = common + "process.roles=controller\nlisteners=CONTROLLER://127.0.0.1:9093\n"
	)
	for _, c := range []struct {
		text        string
		isDefault   bool
		directories []string
	}{
		{broker, true, []string{"/tmp/kafka-logs"}},
		{controller, true, []string{"/tmp/kafka-logs"}},
		{broker + "log.dir=/a", false, []string{"/a"}},
		{broker + "log.dirs=/tmp/kafka-logs", false, []string{"/tmp/kafka-logs"}},
		{broker + "metadata.log.dir=/m", true, []string{"/m", "/tmp/kafka-logs"}},
		{controller + "metadata.log.dir=/m", false, []string{"/m"}},
		{controller + "metadata.log.dir=/m\nlog.dirs=/a", false, []string{"/m", "/a"}},
	} {
		properties, err := config.Parse(c.text)
		if err != nil {
			t.Fatal(err)
		}
		n, err := config.ParseNode(properties)
		if err != nil {
			t.Fatal(err)
		}
		if n.DefaultLogDir != c.isDefault || !slices.Equal(n.Directories(), c.directories) {
			t.Errorf("got DefaultLogDir=%t and the directories %q for:\n%s", n.DefaultLogDir, n.Directories(), c.text)
		}
	}
}
