package reassign

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/internal/jsonfile"
)

// Move is a partition reassignment from one replica list to another. The first replica is the preferred leader.
type Move struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
	// Bytes is the amount that each new replica must fetch, or -1 if unknown.
	Bytes int64 `json:"bytes"`
	// Replaces is the target of a reassignment in progress that this one supersedes.
	Replaces []int32 `json:"replaces,omitempty"`

	seen *planSnapshot // nil unless PlanMoves created the Move
}

// New returns the added replicas, which must fetch the whole partition.
func (m Move) New() []int32 { return topicpart.Without(m.To, m.From) }

// PlanFile is the JSON file format of Apache Kafka's kafka-reassign-partitions.
type PlanFile struct {
	Version    int             `json:"version"`
	Partitions []PlanPartition `json:"partitions"`
}

// PlanPartition is one partition in a PlanFile. Apache Kafka's tool writes LogDirs; only the value "any" is supported.
type PlanPartition struct {
	Topic     string   `json:"topic"`
	Partition int32    `json:"partition"`
	Replicas  []int32  `json:"replicas"`
	LogDirs   []string `json:"log_dirs,omitempty"`
}

// ParsePlan parses a PlanFile and returns the target replicas by topic and partition.
func ParsePlan(text []byte) (map[string]map[int32][]int32, error) {
	file := PlanFile{Version: 1} // Apache Kafka's tool also accepts a file without a version
	lines, err := jsonfile.UnmarshalList(text, &file, "partitions", "partition")
	if err != nil {
		return nil, fmt.Errorf("parse the plan: %w", err)
	}
	if file.Version != 1 || len(file.Partitions) == 0 {
		return nil, fmt.Errorf("invalid plan with version %d and %d partitions: expected "+
			"{\"version\":1,\"partitions\":[{\"topic\":...,\"partition\":...,\"replicas\":[...]}]}", file.Version, len(file.Partitions))
	}
	plan := map[string]map[int32][]int32{}
	for i, p := range file.Partitions {
		switch {
		case p.Topic == "" || len(p.Replicas) == 0:
			return nil, fmt.Errorf("line %d: the plan has a partition without a topic or replicas", lines[i])
		case slices.ContainsFunc(p.LogDirs, func(d string) bool { return d != "any" }):
			return nil, fmt.Errorf("line %d: the plan assigns %s-%d to a specific log directory, which is not supported: use \"any\"", lines[i], p.Topic, p.Partition)
		case plan[p.Topic][p.Partition] != nil:
			return nil, fmt.Errorf("line %d: the plan lists %s-%d twice", lines[i], p.Topic, p.Partition)
		}
		topicpart.Put(plan, p.Topic, p.Partition, p.Replicas)
	}
	return plan, nil
}

// ReassignmentOf returns the PlanFile that applies moves or, if back is set, reverts them.
func ReassignmentOf(moves []Move, back bool) PlanFile {
	file := PlanFile{Version: 1, Partitions: []PlanPartition{}}
	for _, m := range moves {
		replicas := m.To
		if back {
			replicas = m.From
		}
		file.Partitions = append(file.Partitions, PlanPartition{Topic: m.Topic, Partition: m.Partition, Replicas: replicas})
	}
	return file
}

// PlanMoves returns the reassignments that produce the wanted replicas. It omits partitions that already have them. For a partition that is being
// reassigned, From holds the original replicas, so that a rollback plan restores those.
func PlanMoves(ctx context.Context, cl connection.Cluster, wanted map[string]map[int32][]int32) ([]Move, error) {
	c := conn.Of(cl)
	m, err := c.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	moving, err := Moves(ctx, c)
	if err != nil {
		return nil, err
	}
	under, seen := map[topicpart.Key]Move{}, planSnapshotOf(m.Topics)
	for _, one := range moving {
		under[topicpart.Key{Topic: one.Topic, Partition: one.Partition}] = one.Move()
	}
	moves := []Move{}
	for _, topic := range slices.Sorted(maps.Keys(wanted)) {
		for _, id := range slices.Sorted(maps.Keys(wanted[topic])) {
			to := wanted[topic][id]
			p, ok := m.Topics[topic].Partitions[id]
			if !ok {
				return nil, advice.Errorf(advice.ListPartitions, "partition %s-%d does not exist", topic, id)
			}
			if err := validateReplicas(p, to, m.Brokers.NodeIDs()); err != nil {
				return nil, err
			}
			if one, changes := moveOf(p, to, under); changes {
				one.seen = seen
				moves = append(moves, one)
			}
		}
	}
	if err := checkNotCordoned(ctx, c, moves, under); err != nil {
		return nil, err
	}
	fillMoveSizes(ctx, c, moves)
	return moves, nil
}

// fillMoveSizes sets Bytes for each move, if the brokers report the partition's size.
func fillMoveSizes(ctx context.Context, c *conn.Cluster, moves []Move) {
	sizes := sizes(ctx, c, partitionsOf(moves))
	for i, m := range moves {
		for _, size := range sizes[topicpart.Key{Topic: m.Topic, Partition: m.Partition}] {
			moves[i].Bytes = max(moves[i].Bytes, size)
		}
	}
}

// moveOf returns the Move of a partition to the given replicas and reports whether it changes anything. under holds the reassignments in progress.
func moveOf(p kadm.PartitionDetail, to []int32, under map[topicpart.Key]Move) (Move, bool) {
	m := Move{Topic: p.Topic, Partition: p.Partition, From: p.Replicas, To: to, Bytes: -1}
	old, moving := under[topicpart.Key{Topic: p.Topic, Partition: p.Partition}]
	if !moving {
		return m, !slices.Equal(p.Replicas, to)
	}
	m.From = old.From
	if !slices.Equal(old.To, to) {
		m.Replaces = old.To
	}
	return m, true
}

// validateReplicas returns an error if replicas is not a valid assignment for the partition.
func validateReplicas(p kadm.PartitionDetail, replicas, live []int32) error {
	for i, b := range replicas {
		switch {
		case slices.Contains(replicas[:i], b):
			return fmt.Errorf("reassign %s-%d: broker %d is listed twice", p.Topic, p.Partition, b)
		case !slices.Contains(live, b) && !slices.Contains(p.Replicas, b):
			return advice.Errorf(advice.ListBrokers, "reassign %s-%d: broker %d is not a live broker", p.Topic, p.Partition, b)
		}
	}
	return nil
}

// movesPerRequest limits the partitions per AlterPartitionReassignments request. Controllers reject a request that generates more than 10,000
// records.
const movesPerRequest = 1000

// Start begins the reassignments and returns without waiting for them. bytesPerSecond throttles the reassignment traffic that each broker sends and
// receives (see Throttle); 0 means no limit. If the reassignments are rejected, the throttle is removed.
//
// If maxConcurrent is positive, Start begins only that many reassignments and returns the rest. Pass those to [Begin] or [Continue], which apply the same
// throttle.
func Start(ctx context.Context, cl connection.Cluster, moves []Move, maxConcurrent int, bytesPerSecond int64) (later []Move, err error) {
	c := throttlerOf(cl)
	now := moves
	if maxConcurrent > 0 {
		now = moves[:min(maxConcurrent, len(moves))]
	}
	later = moves[len(now):]
	c.rates.promise(moves, bytesPerSecond > 0)
	if bytesPerSecond > 0 {
		_, brokers := sides(moves)
		err = c.limit(ctx, brokers, bytesPerSecond)
	}
	if err == nil {
		err = Begin(ctx, c.Cluster, now)
	}
	if err != nil && bytesPerSecond > 0 && !errors.Is(err, errUncertain) {
		err = errors.Join(err, Unthrottle(context.WithoutCancel(ctx), c.Cluster, partitionsOf(moves).Topics()))
	}
	return later, err
}

// Begin starts the given reassignments. If a partition no longer matches its From and Replaces, Begin returns ErrOvertaken and does not start them. A
// Move with a nil From is not checked.
func Begin(ctx context.Context, cl connection.Cluster, moves []Move) error {
	c := throttlerOf(cl)
	return c.begin(ctx, moves, nil)
}

// begin starts moves after checking that they, and the already started moves of the same plan, are still valid.
func (c *throttler) begin(ctx context.Context, moves, begun []Move) error {
	for some := range slices.Chunk(moves, movesPerRequest) {
		if err := overtaken(ctx, c.Cluster, some, begun); err != nil {
			return err
		}
		if slow := c.rates.promised(some); len(slow) > 0 {
			if err := Throttle(ctx, c.Cluster, slow, 0); err != nil {
				return err
			}
		}
		begun = append(begun, some...)
		var req kadm.AlterPartitionAssignmentsReq
		for _, m := range some {
			req.Assign(m.Topic, m.Partition, m.To)
		}
		if err := reassign(ctx, c.Cluster, req); err != nil {
			return err
		}
	}
	return nil
}

// errUncertain marks a request that timed out or was interrupted. Its throttle must remain, because the controller may yet apply the request.
var errUncertain = errors.New("the request may still take effect")

func reassign(ctx context.Context, c *conn.Cluster, req kadm.AlterPartitionAssignmentsReq) error {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	responses, err := c.Admin.AlterPartitionAssignments(ctx, req)
	if err != nil {
		if kerr.IsRetriable(err) || !errors.As(err, new(*kerr.Error)) {
			err = fmt.Errorf("%w; %w", err, errUncertain)
		}
		return fmt.Errorf("reassign partitions: %w", err)
	}
	var all []error
	for _, r := range responses.Sorted() {
		if r.Err != nil {
			all = append(all, fmt.Errorf("reassign %s-%d: %w", r.Topic, r.Partition, brokererror.WithMessage(r.Err, r.ErrMessage)))
		}
	}
	return errors.Join(all...)
}
