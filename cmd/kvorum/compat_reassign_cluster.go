package main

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

	"kvorum/internal/clock"
	"kvorum/internal/sorting"
)

// replicasOf are the partitions of topics as they are, all of which must exist.
func (t *reassignTool) replicasOf(ctx context.Context, topics []string) ([]placedPartition, error) {
	if len(topics) == 0 {
		return nil, nil // no name would mean all
	}
	found, err := t.admin.ListTopicsWithInternal(ctx, topics...)
	if err != nil {
		return nil, executionFailed(javaError(err, nil))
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
	sorting.By(now, comparePlaced)
	return now, nil
}

// replicasNow are the partitions of a plan as they are.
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

// reassign gives partitions their replicas, or takes their reassignment back, and
// returns what was refused.
func (t *reassignTool) reassign(ctx context.Context, partitions []placedPartition, back bool) []string {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = int32(compatTimeout.Milliseconds())
	req.AllowReplicationFactorChange = !t.sameSize
	for _, p := range partitions {
		topic, one := kmsg.NewAlterPartitionAssignmentsRequestTopic(), kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
		if one.Partition = p.Partition; !back {
			one.Replicas = p.Replicas
		}
		i := slices.IndexFunc(req.Topics, func(t kmsg.AlterPartitionAssignmentsRequestTopic) bool { return t.Topic == p.Topic })
		if i < 0 {
			topic.Topic, i = p.Topic, len(req.Topics)
			req.Topics = append(req.Topics, topic)
		}
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, one)
	}
	resp, err := req.RequestWith(ctx, t.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return []string{serverText(err, nil)}
	}
	var refused []string
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				refused = append(refused, partitionName(topic.Topic, p.Partition)+": "+serverText(err, p.ErrorMessage))
			}
		}
	}
	slices.Sort(refused)
	return refused
}

// dirsOf are the directories of replicas: where each is, and where it is being moved to.
// A broker that does not answer has none.
func (t *reassignTool) dirsOf(ctx context.Context, replicas []replicaOn) (current, future map[replicaOn]string) {
	current, future = map[replicaOn]string{}, map[replicaOn]string{}
	sets := map[int32]kadm.TopicsSet{}
	for _, r := range replicas {
		set := sets[r.broker]
		set.Add(r.topic, r.partition)
		sets[r.broker] = set
	}
	for id, set := range sets {
		dirs, err := t.admin.DescribeBrokerLogDirs(ctx, id, set)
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

// replicaDirs are the directories that the replicas of partitions are in.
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

// dirStates says how far the moves between directories are, and if one is under way.
func (t *reassignTool) dirStates(ctx context.Context, wanted map[replicaOn]string) (lines []string, ongoing bool) {
	replicas := sorting.Collect(maps.Keys(wanted), compareReplicas)
	current, future := t.dirsOf(ctx, replicas)
	for _, r := range replicas {
		name, target := partitionName(r.topic, r.partition), wanted[r]
		is, there := current[r]
		next, moves := future[r]
		ongoing = ongoing || moves
		switch {
		case !there:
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

// movingBack are the replicas that are being moved to another directory, with the one
// they are in: to move them there ends the move.
func (t *reassignTool) movingBack(ctx context.Context, wanted map[replicaOn]string) map[replicaOn]string {
	current, future := t.dirsOf(ctx, slices.Collect(maps.Keys(wanted)))
	back := map[replicaOn]string{}
	for r := range future {
		back[r] = current[r]
	}
	return back
}

// moveDirs begins moves between the directories of brokers. A replica that its broker
// does not have yet, since it is being moved there, is tried again for some time.
func (t *reassignTool) moveDirs(ctx context.Context, wanted map[replicaOn]string) error {
	left := maps.Clone(wanted)
	for deadline := time.Now().Add(time.Duration(t.timeout) * time.Millisecond); len(left) > 0; {
		for _, r := range sorting.Collect(maps.Keys(left), compareReplicas) {
			err := t.moveDir(ctx, r, left[r])
			if errors.Is(err, kerr.ReplicaNotAvailable) {
				continue
			}
			if err != nil {
				cause := javaError(err, nil)
				return failure("org.apache.kafka.tools.AdminCommandFailedException",
					"Failed to alter dir for "+r.String(), "java.util.concurrent.ExecutionException: "+cause, cause)
			}
			fmt.Fprintf(t.out, "Successfully started moving log directory to %s for replica %s with broker %d \n",
				left[r], partitionName(r.topic, r.partition), r.broker)
			delete(left, r)
		}
		if len(left) > 0 && time.Now().After(deadline) {
			var names []string
			for _, r := range sorting.Collect(maps.Keys(left), compareReplicas) {
				names = append(names, r.String())
			}
			//lint:ignore ST1005 Apache's words
			return fmt.Errorf("Timed out before log directory move%s could be started for: %s", plural(len(left)), strings.Join(names, ","))
		}
		if len(left) > 0 && !clock.Rest(ctx, dirMoveEvery) {
			return ctx.Err()
		}
	}
	return nil
}

func (t *reassignTool) moveDir(ctx context.Context, r replicaOn, to string) error {
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	req.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{Dir: to,
		Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: r.topic, Partitions: []int32{r.partition}}}}}
	got, err := t.client.Broker(int(r.broker)).Request(ctx, req)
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
