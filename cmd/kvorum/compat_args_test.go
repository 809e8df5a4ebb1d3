package main

import (
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/compat"
	"kvorum/cmd/kvorum/internal/configfile"
)

// integration/compat/tools compares the syntax with the Apache Kafka tools. This test covers the warnings, and the syntax that only kvorum accepts.
func TestNoOptionIsDroppedSilently(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ line, translated, message string }{
		{"compat kafka-configs --add-config a=1 --add-config b=2", "", "multiple arguments for option add-config"},
		{"compat kafka-topics -topic a b --topic=a", "--topic=a", "ignoring an extra argument after --topic"},
		{"compat kafka-acls --principal --topic a --topic b", "--topic=a --topic=b", ""},
		{"compat kafka-consumer-groups --execute=false --to-offset 1 --to-offset 2", "--execute=false --to-offset=1", "using the first value"},
		{"compat kafka-consumer-groups --execute false", "", "--execute takes no value"},
		{"compat kafka-acls --remove -force False", "", "--force takes no value"},
		{"compat kafka-topics.sh -list", "--list", ""},
		{"compat kafka-log-dirs.sh --describe", "", "use `kvorum cluster log-dirs`"},
		{"compat kafka-console-producer --compression-codec lz4 -h", "--compression-codec=lz4 -h", ""},
		{"compat kafka-transactions --boot a l --bootstrap-server b", "--bootstrap-server=a list --bootstrap-server=b", "using the last value"},
		{"compat kafka-transactions --topic a abort", "--topic=a abort", ""},
		{"compat kafka-features --release-version 4.4 upgrade", "--release-version 4.4 upgrade", ""},
		{"topic list -b a --bootstrap-server b", "", "--brokers is specified more than once"},
		{"topic list -X pass=a -X pass=b", "", "--option pass is specified more than once"},
		{"topic produce a -b a -b a -H k=1 -H k=2 -X user=a -X pass=b", "", ""},
	} {
		var stderr strings.Builder
		root := rootFor(strings.Fields(c.line))
		root.SetErr(&stderr)
		args, err := compat.TranslateArgs(root, strings.Fields(c.line))
		if err != nil {
			stderr.WriteString(err.Error())
		}
		cli.WarnOfRepeatedFlags(root, args)
		if got := stderr.String(); !strings.Contains(got, c.message) || c.message == "" && got != "" ||
			c.translated != "" && strings.Join(args[2:], " ") != c.translated {
			t.Errorf("%s: got %q with the message %q", c.line, args, got)
		}
	}
}

func TestBootstrapAddressMayHaveAListenerName(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	address := "MY_APPS://" + sharedBroker(t)
	sh.done(t, "profile", "create", "named", "-b", address)
	names := strings.NewReplacer("ADDRESS", address, "TOPIC", uniqueName("a"))
	for _, line := range []string{
		"topic create TOPIC", "topic list -X brokers=ADDRESS,ADDRESS", "topic deleted", "cluster info", "quorum status", "metadata blame /topics/TOPIC",
		"topic clone TOPIC TOPIC-copy --to-brokers ADDRESS", "compat kafka-features --bootstrap-server ADDRESS describe",
	} {
		sh.done(t, strings.Fields(names.Replace(line))...)
	}
	file, _ := clitest.ControllerConfig(t, "controller.quorum.bootstrap.servers=CONTROLLER://[::1]:9093")
	if cfg, err := configfile.ReadNode(nil, file); err != nil || cfg.BootstrapServers[0].String() != "[::1]:9093" {
		t.Errorf("controller.quorum.bootstrap.servers: %v", err)
	}
}
