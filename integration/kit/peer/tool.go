package peer

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"kvorum/integration/kit/process"
)

// Tool is an Apache Kafka command line tool, identified by the name of its script.
type Tool string

// The tools that the tests use.
const (
	Storage            Tool = "storage"
	DumpLog            Tool = "dump-log"
	MetadataShell      Tool = "metadata-shell"
	MetadataQuorum     Tool = "metadata-quorum"
	Topics             Tool = "topics"
	Configs            Tool = "configs"
	ACLs               Tool = "acls"
	Features           Tool = "features"
	ConsumerGroups     Tool = "consumer-groups"
	Reassign           Tool = "reassign-partitions"
	LeaderElection     Tool = "leader-election"
	LogDirs            Tool = "log-dirs"
	Cluster            Tool = "cluster"
	BrokerAPIVersions  Tool = "broker-api-versions"
	ConsoleProducer    Tool = "console-producer"
	ConsoleConsumer    Tool = "console-consumer"
	VerifiableProducer Tool = "verifiable-producer"
	VerifiableConsumer Tool = "verifiable-consumer"
	ProducerPerf       Tool = "producer-perf-test"
	ConsumerPerf       Tool = "consumer-perf-test"
	GetOffsets         Tool = "get-offsets"
	DeleteRecords      Tool = "delete-records"
	Transactions       Tool = "transactions"
	Groups             Tool = "groups"
	ShareGroups        Tool = "share-groups"
	StreamsGroups      Tool = "streams-groups"
	ClientMetrics      Tool = "client-metrics"
	DelegationTokens   Tool = "delegation-tokens"

	TransactionalMessageCopier Tool = "transactional-message-copier" // has no script
	ConnectDistributed         Tool = "connect-distributed"
)

// classes maps each tool to its main class. If a class has moved, before40 holds its name in 3.9.
var (
	classes = map[Tool]string{
		Storage:            "kafka.tools.StorageTool",
		DumpLog:            "org.apache.kafka.tools.DumpLogSegments",
		MetadataShell:      "org.apache.kafka.shell.MetadataShell",
		MetadataQuorum:     "org.apache.kafka.tools.MetadataQuorumCommand",
		Topics:             "org.apache.kafka.tools.TopicCommand",
		Configs:            "org.apache.kafka.tools.ConfigCommand",
		ACLs:               "org.apache.kafka.tools.AclCommand",
		Features:           "org.apache.kafka.tools.FeatureCommand",
		ConsumerGroups:     "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
		Reassign:           "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
		LeaderElection:     "org.apache.kafka.tools.LeaderElectionCommand",
		LogDirs:            "org.apache.kafka.tools.LogDirsCommand",
		Cluster:            "org.apache.kafka.tools.ClusterTool",
		BrokerAPIVersions:  "org.apache.kafka.tools.BrokerApiVersionsCommand",
		ConsoleProducer:    "org.apache.kafka.tools.ConsoleProducer",
		ConsoleConsumer:    "org.apache.kafka.tools.consumer.ConsoleConsumer",
		VerifiableProducer: "org.apache.kafka.tools.VerifiableProducer",
		VerifiableConsumer: "org.apache.kafka.tools.VerifiableConsumer",
		ProducerPerf:       "org.apache.kafka.tools.ProducerPerformance",
		ConsumerPerf:       "org.apache.kafka.tools.ConsumerPerformance",
		GetOffsets:         "org.apache.kafka.tools.GetOffsetShell",
		DeleteRecords:      "org.apache.kafka.tools.DeleteRecordsCommand",
		Transactions:       "org.apache.kafka.tools.TransactionsCommand",
		Groups:             "org.apache.kafka.tools.GroupsCommand",
		ShareGroups:        "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
		StreamsGroups:      "org.apache.kafka.tools.streams.StreamsGroupCommand",
		ClientMetrics:      "org.apache.kafka.tools.ClientMetricsCommand",
		DelegationTokens:   "org.apache.kafka.tools.DelegationTokenCommand",

		TransactionalMessageCopier: "org.apache.kafka.tools.TransactionalMessageCopier",
		ConnectDistributed:         "org.apache.kafka.connect.cli.ConnectDistributed",
	}
	before40 = map[Tool]string{
		DumpLog:           "kafka.tools.DumpLogSegments",
		ACLs:              "kafka.admin.AclCommand",
		BrokerAPIVersions: "kafka.admin.BrokerApiVersionsCommand",
		ConsoleProducer:   "kafka.tools.ConsoleProducer",
	}
)

// Output holds the output and exit status of a tool.
type Output struct {
	Stdout string `json:"stdout"`
	Stderr string `json:"stderr"`
	Exit   int    `json:"exit"`
}

// String formats the complete output for failure messages.
func (o Output) String() string {
	return fmt.Sprintf("exit %d\nstdout:\n%s\nstderr:\n%s", o.Exit, o.Stdout, o.Stderr)
}

// class returns the main class of a tool in this release.
func (k *Kit) class(tool Tool) string {
	if c := before40[tool]; c != "" && k.Version.major() < 4 {
		return c
	}
	if tool == Configs && (k.Version == V39 || k.Version == V43) { // The class moved in 4.4.
		return "kafka.admin.ConfigCommand"
	}
	c := classes[tool]
	if c == "" {
		panic(fmt.Sprintf("no main class for tool %q", tool))
	}
	return c
}

// Run runs a tool in its own JVM, as its script does. This takes one to two seconds, so tests with many steps should use Driver.Tool. The error is
// nil if the tool ran, regardless of its exit status.
func (k *Kit) Run(ctx context.Context, tool Tool, args ...string) (Output, error) {
	cmd := exec.CommandContext(ctx, "java", k.javaArgs(k.class(tool), args...)...)
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	out := Output{Stdout: stdout.String(), Stderr: stderr.String(), Exit: cmd.ProcessState.ExitCode()}
	var exit *exec.ExitError
	if errors.As(err, &exit) && ctx.Err() == nil {
		return out, nil
	}
	if err != nil {
		return out, fmt.Errorf("run %s of Apache Kafka %s: %w", tool, k.Version, err)
	}
	return out, nil
}

// Start starts a long-running tool in its own JVM, which is killed when the test ends. The tool's output is appended to the file log.
func (k *Kit) Start(t testing.TB, name, log string, tool Tool, args ...string) *process.Process {
	t.Helper()
	return process.Start(t, process.Spec{Name: name, Path: "java", Log: log, Args: k.javaArgs(k.class(tool), args...)})
}
