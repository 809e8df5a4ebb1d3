package reassign

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/clock"
)

// replicasOf returns the current assignment of the topics. Every topic must exist.
func (t *reassignTool) replicasOf(ctx context.Context, topics []string) ([]placedPartition, error) {
	if len(topics) == 0 {
		return nil, nil // an empty list would select all topics
	}
	found, err := t.Admin.ListTopicsWithInternal(ctx, topics...)
	if err != nil {
		return nil, executionFailed(java.Exception(err, nil))
	}
	var now []placedPartition
	for _, name := range topics {
		d := found[name]
		if d.Err != nil || len(d.Partitions) == 0 {
			return nil, executionFailed("org.apache.kafka.common.errors.UnknownTopicOrPartitionException: Topic " + name + " not found.")
		}
		for _, p := range d.Partitions.Sorted() {
			now = append(now, placedPartition{Topic: name, Partition: p.Partition, Replicas: p.Replicas})
		}
	}
	slices.SortFunc(now, comparePlaced)
	return now, nil
}

// replicasNow returns the current assignment of the partitions in a plan.
func (t *reassignTool) replicasNow(ctx context.Context, plan *reassignment) ([]placedPartition, error) {
	all, err := t.replicasOf(ctx, plan.topics())
	if err != nil {
		return nil, err
	}
	names := plan.names()
	now := slices.DeleteFunc(all, func(p placedPartition) bool { return !slices.Contains(names, p.name()) })
	missing := slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(now, func(p placedPartition) bool { return p.name() == name })
	})
	if len(missing) > 0 {
		return nil, executionFailed("org.apache.kafka.common.errors.UnknownTopicOrPartitionException: Unable to find partition: " + strings.Join(missing, ", "))
	}
	return now, nil
}

// reassign starts the reassignment of partitions or, if revert is true, cancels it. It returns the error messages of the rejected partitions.
// uncertain is set if the request failed but may still take effect.
func (t *reassignTool) reassign(ctx context.Context, partitions []placedPartition, revert bool) (rejected []string, uncertain bool) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = int32(tool.Timeout.Milliseconds())
	req.AllowReplicationFactorChange = !t.sameSize
	for _, p := range partitions {
		topic, one := kmsg.NewAlterPartitionAssignmentsRequestTopic(), kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
		if one.Partition = p.Partition; !revert {
			one.Replicas = p.Replicas
		}
		i := slices.IndexFunc(req.Topics, func(t kmsg.AlterPartitionAssignmentsRequestTopic) bool { return t.Topic == p.Topic })
		if i < 0 {
			topic.Topic, i = p.Topic, len(req.Topics)
			req.Topics = append(req.Topics, topic)
		}
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, one)
	}
	resp, err := req.RequestWith(ctx, t.Client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return []string{java.Message(err, nil)}, kerr.IsRetriable(err) || !errors.As(err, new(*kerr.Error))
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				rejected = append(rejected, output.PartitionName(topic.Topic, p.Partition)+": "+java.Message(err, p.ErrorMessage))
			}
		}
	}
	slices.Sort(rejected)
	return rejected, false
}

// dirsOf returns the current and future log directory of each replica. Replicas on a broker that does not respond are omitted.
func (t *reassignTool) dirsOf(ctx context.Context, replicas []replicaOn) (current, future map[replicaOn]string) {
	current, future = map[replicaOn]string{}, map[replicaOn]string{}
	sets := map[int32]kadm.TopicsSet{}
	for _, r := range replicas {
		set := sets[r.broker]
		set.Add(r.topic, r.partition)
		sets[r.broker] = set
	}
	for id, set := range sets {
		dirs, err := t.Admin.DescribeBrokerLogDirs(ctx, id, set)
		if err != nil {
			continue
		}
		dirs.Each(func(dir kadm.DescribedLogDir) {
			dir.Topics.Each(func(p kadm.DescribedLogDirPartition) {
				where := current
				if p.IsFuture {
					where = future
				}
				where[replicaOn{p.Topic, p.Partition, id}] = dir.Dir
			})
		})
	}
	return current, future
}

// replicaDirs returns the current log directory of each replica of the partitions.
func (t *reassignTool) replicaDirs(ctx context.Context, partitions []placedPartition) map[replicaOn]string {
	var all []replicaOn
	for _, p := range partitions {
		for _, b := range p.Replicas {
			all = append(all, replicaOn{p.Topic, p.Partition, b})
		}
	}
	current, _ := t.dirsOf(ctx, all)
	return current
}

// dirStates returns a status line for each log directory move, and reports whether any move is in progress.
func (t *reassignTool) dirStates(ctx context.Context, wanted map[replicaOn]string) (lines []string, ongoing bool) {
	replicas := slices.SortedFunc(maps.Keys(wanted), compareReplicas)
	current, future := t.dirsOf(ctx, replicas)
	for _, r := range replicas {
		name, target := output.PartitionName(r.topic, r.partition), wanted[r]
		is, exists := current[r]
		next, moves := future[r]
		ongoing = ongoing || moves
		switch {
		case !exists:
			lines = append(lines, fmt.Sprintf("Partition %s is not found in any live log dir on broker %d. "+
				"There is likely an offline log directory on the broker.", name, r.broker))
		case moves && next == target:
			lines = append(lines, fmt.Sprintf("Reassignment of replica %s is still in progress.", r))
		case moves:
			lines = append(lines, fmt.Sprintf("Partition %s on broker %d is being moved to log dir %s instead of %s.", name, r.broker, next, target))
		case is == target:
			lines = append(lines, fmt.Sprintf("Reassignment of replica %s completed successfully.", r))
		default:
			lines = append(lines, fmt.Sprintf("Partition %s on broker %d is not being moved from log dir %s to %s.", name, r.broker, is, target))
		}
	}
	return lines, ongoing
}

// dirsToCancel returns the current log directory of each replica that is moving to another one. Moving a replica to its current directory cancels the
// move.
func (t *reassignTool) dirsToCancel(ctx context.Context, wanted map[replicaOn]string) map[replicaOn]string {
	current, future := t.dirsOf(ctx, slices.Collect(maps.Keys(wanted)))
	revert := map[replicaOn]string{}
	for r := range future {
		revert[r] = current[r]
	}
	return revert
}

// moveDirs starts moves between log directories. If a broker does not have a replica yet because its reassignment has only just started, moveDirs
// retries until --timeout.
func (t *reassignTool) moveDirs(ctx context.Context, wanted map[replicaOn]string) error {
	left := maps.Clone(wanted)
	for deadline := time.Now().Add(java.Millis(t.timeout)); len(left) > 0; {
		for _, r := range slices.SortedFunc(maps.Keys(left), compareReplicas) {
			err := t.moveDir(ctx, r, left[r])
			if errors.Is(err, kerr.ReplicaNotAvailable) {
				continue
			}
			if err != nil {
				cause := java.Exception(err, nil)
				return failure("org.apache.kafka.tools.AdminCommandFailedException",
					"Failed to alter dir for "+r.String(), "java.util.concurrent.ExecutionException: "+cause, cause)
			}
			output.Fprintf(t.Out, "Successfully started moving log directory to %s for replica %s with broker %d \n",
				left[r], output.PartitionName(r.topic, r.partition), r.broker)
			delete(left, r)
		}
		if len(left) > 0 && time.Now().After(deadline) {
			var names []string
			for _, r := range slices.SortedFunc(maps.Keys(left), compareReplicas) {
				names = append(names, r.String())
			}
			return fmt.Errorf("Timed out before log directory move%s could be started for: %s", plural(len(left)), strings.Join(names, ","))
		}
		if len(left) > 0 && !clock.Sleep(ctx, dirMoveRetryInterval) {
			return ctx.Err()
		}
	}
	return nil
}

func (t *reassignTool) moveDir(ctx context.Context, r replicaOn, to string) error {
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	req.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{Dir: to,
		Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: r.topic, Partitions: []int32{r.partition}}}}}
	got, err := t.Client.Broker(int(r.broker)).Request(ctx, req)
	if err != nil {
		return err
	}
	for _, topic := range got.(*kmsg.AlterReplicaLogDirsResponse).Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return err
			}
		}
	}
	return nil
}
