// Package reassign implements kafka-reassign-partitions for `kvorum compat`.
package reassign

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/kafka"
	"kvorum/internal/textfile"
	"kvorum/metadatalog/image"
	"kvorum/quorum/controller"
)

// reassignTool implements kafka-reassign-partitions.sh (ReassignPartitionsCommand).
type reassignTool struct {
	tool.Base
	generate, execute, verify, cancel, list      bool
	file, topicsFile, brokerList                 string
	noRacks, additional, keepThrottles, sameSize bool
	throttle, dirThrottle, timeout               int64
}

// Command returns the `kvorum compat kafka-reassign-partitions` command.
func Command() *cobra.Command {
	var t reassignTool
	cmd := t.Command("kafka-reassign-partitions", "Reassign replicas between brokers and log directories (kafka-reassign-partitions.sh)", "kvorum partitions",
		"  kvorum compat kafka-reassign-partitions --bootstrap-server 127.0.0.1:9092 --generate --broker-list 1,2 --topics-to-move-json-file topics.json\n"+
			"  kvorum compat kafka-reassign-partitions --bootstrap-server 127.0.0.1:9092 --execute --reassignment-json-file plan.json --throttle 50000000\n"+
			"  kvorum compat kafka-reassign-partitions --bootstrap-server 127.0.0.1:9092 --verify --reassignment-json-file plan.json", t.run)
	tool.Actions(cmd,
		tool.Action{Selected: &t.generate, Name: "generate", Help: "generate a reassignment plan without executing it"},
		tool.Action{Selected: &t.execute, Name: "execute", Help: "start a reassignment"},
		tool.Action{Selected: &t.verify, Name: "verify", Help: "show the status of a reassignment, and remove its throttle if it has completed"},
		tool.Action{Selected: &t.cancel, Name: "cancel", Help: "cancel a reassignment"},
		tool.Action{Selected: &t.list, Name: "list", Help: "list the reassignments in progress"},
	)
	f := cmd.Flags()
	f.StringVar(&t.file, "reassignment-json-file", "", `JSON file: {"version":1,"partitions":[{"topic":...,"partition":...,"replicas":[...],"log_dirs":[...]}]}`)
	f.StringVar(&t.topicsFile, "topics-to-move-json-file", "", `JSON file: {"version":1,"topics":[{"topic":...}]}`)
	f.StringVar(&t.brokerList, "broker-list", "", "comma-separated IDs of the target brokers")
	f.BoolVar(&t.noRacks, "disable-rack-aware", false, "disable rack-aware replica assignment")
	f.BoolVar(&t.additional, "additional", false, "start even if other reassignments are in progress, and update their throttle")
	f.BoolVar(&t.keepThrottles, "preserve-throttles", false, "do not remove throttles")
	f.BoolVar(&t.sameSize, "disallow-replication-factor-change", false, "reject changes to the replication factor")
	f.Int64Var(&t.throttle, "throttle", -1, "replication throttle between brokers, in bytes per second")
	f.Int64Var(&t.dirThrottle, "replica-alter-log-dirs-throttle", -1, "throttle for moves between a broker's log directories, in bytes per second")
	f.Int64Var(&t.timeout, "timeout", 10000, "time in milliseconds to wait for log directory moves to start")
	return cmd
}

func (t *reassignTool) run(ctx context.Context, _ *cobra.Command) error {
	if t.list {
		return t.outcome(t.runList(ctx))
	}
	if t.generate {
		if t.topicsFile == "" || t.brokerList == "" {
			return exit.UsageError("--generate wants --topics-to-move-json-file and --broker-list")
		}
		return t.outcome(t.runGenerate(ctx))
	}
	if t.file == "" {
		return exit.UsageError("--reassignment-json-file is missing")
	}
	text, err := textfile.Read(t.file)
	if err != nil {
		return err
	}
	plan, err := parseReassignment([]byte(text))
	switch {
	case err != nil:
	case t.execute:
		err = t.runExecute(ctx, plan)
	case t.verify:
		err = t.runVerify(ctx, plan)
	default:
		err = t.runCancel(ctx, plan)
	}
	return t.outcome(err)
}

// outcome prints an error to standard output, as the Apache Kafka tool does.
func (t *reassignTool) outcome(err error) error {
	if err == nil {
		return nil
	}
	output.Fprintln(t.Out, output.Preformatted(advice.Message(err)))
	return exit.SilentError{}
}

// failure returns an error followed by the Java exception class and its causes. The Apache Kafka tool prints them, and scripts may search for them.
func failure(class, message string, causes ...string) error {
	lines := []string{class + ": " + message}
	for _, c := range causes {
		lines = append(lines, "Caused by: "+c)
	}
	return output.MultilineError("Error: "+message, lines...)
}

// adminFailed returns the error for invalid input (AdminCommandFailedException).
func adminFailed(format string, args ...any) error {
	return failure("org.apache.kafka.tools.AdminCommandFailedException", fmt.Sprintf(format, args...))
}

// executionFailed returns the error for a failed request (ExecutionException).
func executionFailed(cause string) error {
	return failure("java.util.concurrent.ExecutionException", cause, cause)
}

func (t *reassignTool) runList(ctx context.Context) error {
	moving, err := reassign.Moves(ctx, t.Cluster)
	if err != nil {
		return executionFailed(java.Exception(err, nil))
	}
	if len(moving) == 0 {
		output.Fprintln(t.Out, "No partition reassignments found.")
		return nil
	}
	output.Fprintln(t.Out, "Current partition reassignments:")
	for _, m := range moving {
		line := fmt.Sprintf("%s: replicas: %s.", output.PartitionName(m.Topic, m.Partition), java.JoinIDs(m.Replicas))
		if len(m.Adding) > 0 {
			line += " adding: " + java.JoinIDs(m.Adding) + "."
		}
		if len(m.Removing) > 0 {
			line += " removing: " + java.JoinIDs(m.Removing) + "."
		}
		output.Fprintln(t.Out, line)
	}
	return nil
}

func (t *reassignTool) runGenerate(ctx context.Context) error {
	text, err := textfile.Read(t.topicsFile)
	if err != nil {
		return err
	}
	topics, err := parseTopicsToMove([]byte(text))
	if err != nil {
		return err
	}
	onto, err := t.usable(ctx)
	if err != nil {
		return err
	}
	now, err := t.replicasOf(ctx, topics)
	if err != nil {
		return err
	}
	var proposed []placedPartition
	random := rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	for _, topic := range topics {
		own := slices.DeleteFunc(slices.Clone(now), func(p placedPartition) bool { return p.Topic != topic })
		replicas, err := controller.ProposeReplicas(random, onto, len(own), len(own[0].Replicas))
		if err != nil {
			return failure("org.apache.kafka.common.errors.InvalidReplicationFactorException", err.Error())
		}
		for i := range own {
			own[i].Replicas = brokerIDsOf(replicas[i])
		}
		proposed = append(proposed, own...)
	}
	slices.SortFunc(proposed, comparePlaced)
	output.Fprintf(t.Out, "Current partition replica assignment\n%s\n\nProposed partition reassignment configuration\n%s\n",
		assignmentJSON(now, t.replicaDirs(ctx, now)), assignmentJSON(proposed, nil))
	return nil
}

func brokerIDsOf(ids []kafka.BrokerID) []int32 {
	plain := make([]int32, len(ids))
	for i, id := range ids {
		plain[i] = int32(id)
	}
	return plain
}

// usable returns the live brokers in --broker-list.
func (t *reassignTool) usable(ctx context.Context) ([]*image.Broker, error) {
	var wanted []int32
	for item := range strings.SplitSeq(t.brokerList, ",") {
		ids, err := tool.ParseBroker(item)
		if err != nil || ids == nil {
			return nil, failure("java.lang.NumberFormatException", fmt.Sprintf("For input string: %q", item))
		}
		if slices.Contains(wanted, ids[0]) {
			return nil, adminFailed("Broker list contains duplicate entries: [%d]", ids[0])
		}
		wanted = append(wanted, ids[0])
	}
	live, err := t.Admin.ListBrokers(ctx)
	if err != nil {
		return nil, executionFailed(java.Exception(err, nil))
	}
	var usable []*image.Broker
	racked := 0
	for _, b := range live {
		if !slices.Contains(wanted, b.NodeID) {
			continue
		}
		one := &image.Broker{ID: kafka.BrokerID(b.NodeID)}
		if b.Rack != nil && !t.noRacks {
			one.Rack = b.Rack
			racked++
		}
		usable = append(usable, one)
	}
	if racked > 0 && racked < len(usable) {
		return nil, failure("org.apache.kafka.server.common.AdminOperationException",
			"Not all brokers have rack information. Add --disable-rack-aware in command line to make replica assignment without rack information.")
	}
	return usable, nil
}

func (t *reassignTool) runExecute(ctx context.Context, plan *reassignment) error {
	if err := plan.check(); err != nil {
		return err
	}
	moving, err := reassign.Moves(ctx, t.Cluster)
	if err != nil {
		return executionFailed(java.Exception(err, nil))
	}
	if len(moving) > 0 && !t.additional {
		return fmt.Errorf("%s",
			"Cannot execute because there is an existing partition assignment.  Use --additional to override this and create a new partition "+
				"assignment in addition to the existing one. "+
				"The --additional flag can also be used to change the throttle by resubmitting the current reassignment.")
	}
	if err := t.allKnown(ctx, plan); err != nil {
		return err
	}
	now, err := t.replicasNow(ctx, plan)
	if err != nil {
		return err
	}
	output.Fprintf(t.Out, "Current partition replica assignment\n\n%s\n\nSave this to use as the --reassignment-json-file option during rollback\n",
		assignmentJSON(now, t.replicaDirs(ctx, now)))
	if err := t.begin(ctx, plan, moving, now); err != nil {
		return err
	}
	output.Fprintf(t.Out, "Successfully started partition reassignment%s for %s\n", plural(len(plan.partitions)), strings.Join(plan.names(), ","))
	return t.moveDirs(ctx, plan.dirs)
}

// begin sets the throttles for a plan and starts its reassignments. It restores the previous throttles only if it is certain that no reassignment
// starts. The controller can still apply a request after a timeout or interrupt, and the replicas would then be copied without a throttle.
func (t *reassignTool) begin(ctx context.Context, plan *reassignment, moving []reassign.Moving, now []placedPartition) error {
	uncertain := false
	start := func() error {
		var errs []string
		if errs, uncertain = t.reassign(ctx, plan.partitions, false); len(errs) > 0 {
			return output.MultilineError("Error reassigning partition(s):", errs...)
		}
		return nil
	}
	if t.throttle < 0 && t.dirThrottle < 0 {
		return start()
	}
	restore := t.Cluster.SaveThrottles(ctx, plan.topics())
	err := t.setThrottles(ctx, plan, moving, now)
	if err == nil {
		err = start()
	}
	if err != nil && !uncertain {
		cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), restoreTimeout)
		defer cancel()
		if moving, failed := reassign.Moves(cleanup, t.Cluster); failed == nil && len(moving) == 0 {
			_ = restore(cleanup) // The first error is the more useful one.
		}
	}
	return err
}

// restoreTimeout limits the time to restore throttles. It is separate because an unreachable broker may have used up the tool's timeout.
const restoreTimeout = 10 * time.Second

func plural(n int) string {
	if n == 1 {
		return ""
	}
	return "s"
}

// allKnown returns an error if the plan includes a broker that is not live.
func (t *reassignTool) allKnown(ctx context.Context, plan *reassignment) error {
	live, err := t.Admin.ListBrokers(ctx)
	if err != nil {
		return executionFailed(java.Exception(err, nil))
	}
	for _, id := range plan.brokers() {
		if !slices.Contains(live.NodeIDs(), id) {
			return adminFailed("Unknown broker id %d", id)
		}
	}
	return nil
}

func (t *reassignTool) runVerify(ctx context.Context, plan *reassignment) error {
	moving, err := reassign.Moves(ctx, t.Cluster)
	if err != nil {
		return executionFailed(java.Exception(err, nil))
	}
	topics, err := t.Admin.ListTopicsWithInternal(ctx, plan.topics()...)
	if err != nil {
		return executionFailed(java.Exception(err, nil))
	}
	output.Fprintln(t.Out, "Status of partition reassignment:")
	for _, p := range plan.sorted() {
		name, has := p.name(), topics[p.Topic].Partitions[p.Partition].Replicas
		switch {
		case slices.ContainsFunc(moving, func(m reassign.Moving) bool { return m.Topic == p.Topic && m.Partition == p.Partition }):
			output.Fprintf(t.Out, "Reassignment of partition %s is still in progress.\n", name)
		case slices.Equal(has, p.Replicas):
			output.Fprintf(t.Out, "Reassignment of partition %s is completed.\n", name)
		default:
			output.Fprintf(t.Out, "There is no active reassignment of partition %s, but replica set is %s rather than %s.\n",
				name, java.JoinIDs(has), java.JoinIDs(p.Replicas))
		}
	}
	lines, ongoing := t.dirStates(ctx, plan.dirs)
	output.Fprintln(t.Out, output.JoinLines(lines))
	if len(moving) > 0 || ongoing || t.keepThrottles {
		return nil
	}
	return t.clearThrottles(ctx, plan)
}

func (t *reassignTool) runCancel(ctx context.Context, plan *reassignment) error {
	moving, err := reassign.Moves(ctx, t.Cluster)
	if err != nil {
		return executionFailed(java.Exception(err, nil))
	}
	active := slices.DeleteFunc(plan.sorted(), func(p placedPartition) bool {
		return !slices.ContainsFunc(moving, func(m reassign.Moving) bool { return m.Topic == p.Topic && m.Partition == p.Partition })
	})
	if len(active) == 0 {
		output.Fprintln(t.Out, "None of the specified partition reassignments are active.")
	} else {
		if errs, _ := t.reassign(ctx, active, true); len(errs) > 0 {
			return output.MultilineError("Error cancelling partition reassignment"+plural(len(errs))+" for:", errs...)
		}
		names := make([]string, len(active))
		for i, p := range active {
			names[i] = p.name()
		}
		output.Fprintf(t.Out, "Successfully cancelled partition reassignment%s for: %s\n", plural(len(active)), strings.Join(names, ","))
	}
	if back := t.dirsToCancel(ctx, plan.dirs); len(back) == 0 {
		output.Fprintf(t.Out, "None of the specified partition moves are active.") // the Apache Kafka tool prints no newline either
	} else if err := t.moveDirs(ctx, back); err != nil {
		return err
	}
	if t.keepThrottles {
		return nil
	}
	return t.clearThrottles(ctx, plan)
}

// dirMoveRetryInterval is the retry interval for starting a move between log directories.
const dirMoveRetryInterval = 100 * time.Millisecond
