//go:build processes

package corruption

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// nodeCase damages a file that belongs to a whole node. The role is the node's role in the quorum. Every node leads some partitions and follows others.
type nodeCase struct {
	kind   kind
	damage damage
	state  state
	role   role
}

func (c nodeCase) String() string {
	return fmt.Sprintf("%s/%s/%s/%s", c.kind.name, c.damage, c.state, c.role)
}

func TestEveryBrokerFile(t *testing.T) {
	testtier.Soak(t)
	damageEach(t, brokerKinds, follower)
}

func TestEveryMetadataFile(t *testing.T) {
	testtier.Soak(t)
	damageEach(t, metadataKinds, leader, follower)
}

func TestEveryRaftSnapshotFile(t *testing.T) {
	testtier.Soak(t)
	for _, k := range raftSnapshotKinds {
		damageEach(t, []kind{k}, leader, follower)
	}
}

func TestSampleOfNodeFiles(t *testing.T) {
	t.Parallel()
	named := func(kinds []kind, name string) kind {
		return kinds[slices.IndexFunc(kinds, func(k kind) bool { return k.name == name })]
	}
	damageNodes(t, []nodeCase{
		{named(brokerKinds, "write-ahead-log"), zeroedPage, killed, follower},
		{named(brokerKinds, "log-start-offsets"), flippedBit, stopped, follower},
		{named(metadataKinds, "raft-log"), flippedBit, running, leader},
	})
}

// damageEach runs the cases whose names match KVORUM_CASES, on a few clusters.
func damageEach(t *testing.T, kinds []kind, roles ...role) {
	selected := regexp.MustCompile(os.Getenv("KVORUM_CASES"))
	const kindsPerCluster = 4
	for some := range slices.Chunk(kinds, kindsPerCluster) {
		if cases := slices.DeleteFunc(nodeCases(some, roles), func(c nodeCase) bool { return !selected.MatchString(c.String()) }); len(cases) > 0 {
			t.Run(some[0].name, func(t *testing.T) {
				t.Parallel()
				damageNodes(t, cases)
			})
		}
	}
}

func nodeCases(kinds []kind, roles []role) (all []nodeCase) {
	for _, k := range kinds {
		if k.states == nil {
			k.states = []state{stopped, running}
		}
		for _, d := range k.damages() {
			for _, s := range k.states {
				for _, r := range roles {
					all = append(all, nodeCase{k, d, s, r})
				}
			}
		}
	}
	return all
}

// damageNodes runs cases one after another. It replaces the cluster after a failure.
func damageNodes(t *testing.T, cases []nodeCase) {
	for len(cases) > 0 {
		left := len(cases)
		t.Run("cluster", func(t *testing.T) {
			properties := map[string]string{}
			for _, c := range cases {
				maps.Copy(properties, c.kind.properties)
			}
			names := []string{trimmed, flushed, compacted}
			if cases[0].kind.tiered {
				names = []string{tiered}
				maps.Copy(properties, tieredStorage(t))
			}
			x := startNodeTest(t, properties, names)
			for _, c := range cases {
				cases = cases[1:]
				t.Log("running", c)
				if err := x.run(c); err != nil {
					t.Fatalf("case %s on %s: %v", c, x.victim, err)
				}
			}
		})
		if len(cases) == left {
			return // The cluster has not started.
		}
	}
}

type nodeTest struct {
	*fixture
	topics []*topic
	victim *cluster.Node
	// step counts the changes. It is stored as a committed offset and as a topic config.
	step int64
	// producerIDs holds the IDs that the victims have issued.
	producerIDs map[int64]bool
	// deleted holds the topics that must be restorable at the end of the case.
	deleted []*topic
}

const stepConfig = "delete.retention.ms"

func startNodeTest(t *testing.T, properties map[string]string, topics []string) *nodeTest {
	x := &nodeTest{fixture: start(t, properties), producerIDs: map[int64]bool{}}
	for _, name := range topics {
		assignment := [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}
		if name == flushed {
			assignment = slices.Repeat(assignment, 3)
		}
		x.topics = append(x.topics, x.createTopic(name, assignment...))
	}
	x.fill(func() {}, x.topics...)
	return x
}

// advance changes the records, the log start offsets, a group and the metadata.
func (x *nodeTest) advance() {
	x.step++
	for _, to := range x.topics {
		to.write(to.plain)
	}
	if x.topics[0].name == trimmed { // A tiered topic must retain its remote records.
		x.topics[0].trim()
	}
	x.commit(0, x.step)
	x.setConfig(cluster.Topic, stepConfig, fmt.Sprint(x.step))
}

func (x *nodeTest) rollCompacted() { x.topics[2].writeMixed(true) }

// useWAL writes to many partitions, because a broker flushes a few partitions directly.
func (x *nodeTest) useWAL() { x.topics[1].write(x.topics[1].plain) }

// snapshotRaft commits changes until every controller has a new Raft snapshot.
func (x *nodeTest) snapshotRaft() {
	latest := func(n *cluster.Node) string { return kind{pattern: raftSnapshot + "*.gbsnap"}.find(n.DataDir()) }
	before := map[*cluster.Node]string{}
	for _, n := range x.Nodes {
		before[n] = latest(n)
	}
	for slices.ContainsFunc(x.Nodes, func(n *cluster.Node) bool { return latest(n) <= before[n] }) {
		for i := range 100 {
			x.setConfig(cluster.Topic, stepConfig, fmt.Sprint(i))
		}
	}
}

func (x *nodeTest) scrub() { x.NoError(x.succeeds("kvorum cluster scrub")) }

func (x *nodeTest) purgeTopic() {
	name := fmt.Sprint("purged-", x.step)
	to := x.createTopic(name, []int32{1, 2, 3})
	to.write(to.plain)
	x.Must(x.ctx, "kvorum topic delete --yes "+name)
	x.NoError(x.succeeds("kvorum topic purge --yes " + name))
}

// damage selects the victim and damages it. Some files and versions exist only after restarts.
func (x *nodeTest) damage(c nodeCase) (before, after version, err error) {
	for range 8 {
		if c.kind.change != nil {
			c.kind.change(x)
		}
		if x.victim = x.ActiveController(x.ctx); c.role == follower {
			x.victim = x.Nodes[slices.IndexFunc(x.Nodes, func(n *cluster.Node) bool { return n != x.victim })]
		}
		x.recordFiles(x.victim)
		x.advance()
		x.NoError(x.checkProducerID())
		x.enter(c.state, x.victim)
		before, after, err = x.versions.apply(c.damage, c.kind, x.victim.DataDir())
		if !errors.Is(err, errNoTarget) {
			break
		}
		if c.state == running {
			x.enter(stopped, x.victim)
		}
		cluster.StartReady(x.ctx, x.t, x.victim)
		x.NoError(x.awaitLeaders(x.topics...))
	}
	return before, after, err
}

func (x *nodeTest) run(c nodeCase) error {
	before, after, err := x.damage(c)
	if err != nil {
		return err
	}
	if c.state == running {
		if err := x.heal(c, before); err != nil {
			return err
		}
		x.enter(stopped, x.victim) // The node may have served from memory so far.
	}
	x.victim.Start(x.t)
	if err := x.heal(c, before); err != nil {
		return fmt.Errorf("after a start: %w", err)
	}
	if err := x.restoreDeleted(); err != nil {
		return err
	}
	if c.kind.lazy && c.checkRewritten(after, x.victim) != nil {
		c.kind.change(x)
		x.restart(x.victim, x.topics...)
	}
	if err := x.until(func(context.Context) error { return c.checkRewritten(after, x.victim) }); err != nil {
		return err
	}
	// As the health report advises, remove the files of a repair. A second repair would otherwise stop the node.
	return os.RemoveAll(filepath.Join(x.victim.DataDir(), metadataDir, "corrupt"))
}

func (c nodeCase) checkRewritten(damaged version, n *cluster.Node) error {
	if c.kind.superseded && c.kind.find(n.DataDir()) > damaged.path {
		return nil
	}
	if !c.kind.unread && c.damage != olderVersion && damaged.remains() { // A file can legitimately return to an older version.
		return fmt.Errorf("%s is still damaged", damaged.path)
	}
	return nil
}

// heal reads through the victim, scrubs, and waits until the cluster is healthy.
func (x *nodeTest) heal(c nodeCase, intact version) error {
	command := func(line string) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := x.Run(ctx, line)
			return err
		}
	}
	elect := func(ctx context.Context) error { return x.elect(ctx, x.topics...) }
	for _, check := range []func(context.Context) error{
		x.checkMetadata, elect, x.checkReads, command("kvorum cluster scrub"), command("kvorum cluster health"), elect,
	} {
		var fatal error
		err := x.until(func(ctx context.Context) error {
			err := check(ctx)
			if fatal = errors.Join(onlyWrong(err), x.checkRunning(c, intact)); fatal != nil {
				return nil
			}
			return err
		})
		if err = errors.Join(fatal, err); err != nil {
			return err
		}
	}
	return errors.Join(x.verifyEverywhere(x.topics...), x.checkCommitted(0, x.step), x.checkProducerID())
}

// checkRunning fails if the victim has exited, unless it has printed the expected error. It then restores the file and starts the node.
func (x *nodeTest) checkRunning(c nodeCase, intact version) error {
	if x.victim.Running() {
		return nil
	}
	lines := slices.Collect(strings.Lines(x.victim.Process().Tail()))
	message := strings.Join(lines[max(len(lines)-3, 0):], "")
	if c.kind.refusal == "" || !regexp.MustCompile(c.kind.refusal).MatchString(message) || intact.remains() {
		return fmt.Errorf("the node has exited:\n%s", message)
	}
	x.t.Log("the node has refused to run:", lines[len(lines)-1])
	x.NoError(os.WriteFile(intact.path, intact.data, 0o644))
	x.victim.Start(x.t)
	return nil
}

func (x *nodeTest) checkReads(ctx context.Context) error {
	for _, p := range partitionsOf(x.topics...) {
		if err := p.on(x.victim.ID).checkRecords(ctx); err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
	}
	return nil
}

// checkMetadata checks that the victim has the latest metadata.
func (x *nodeTest) checkMetadata(ctx context.Context) error {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: cluster.Topic, ConfigNames: []string{stepConfig}},
	}
	resp, err := req.RequestWith(ctx, x.client.Broker(int(x.victim.ID)))
	if err != nil {
		return err
	}
	if got := resp.Resources[0]; len(got.Configs) != 1 || *got.Configs[0].Value != fmt.Sprint(x.step) {
		return fmt.Errorf("the node lacks the latest config change: %+v", got)
	}
	return nil
}

// checkProducerID checks that the victim issues a new producer ID.
func (x *nodeTest) checkProducerID() error {
	var id int64
	err := x.until(func(ctx context.Context) error {
		resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, x.client.Broker(int(x.victim.ID)))
		if err != nil {
			return err
		}
		id = resp.ProducerID
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	if err == nil && x.producerIDs[id] {
		return fmt.Errorf("%w: producer ID %d was issued twice", errWrong, id)
	}
	x.producerIDs[id] = true
	return err
}
