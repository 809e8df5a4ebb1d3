//go:build processes

package corruption

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
	"kvorum/protocol/batch"
)

// partitionCase damages one file of a partition. Each case has its own partition, so one cluster runs hundreds concurrently.
type partitionCase struct {
	topic  string
	kind   kind
	damage damage
	role   role
	// manifest is an additional damage of the partition's manifest, or empty.
	manifest damage
}

func (c partitionCase) String() string {
	name := fmt.Sprintf("%s/%s/%s/%s", c.topic, c.kind.name, c.damage, c.role)
	if c.manifest != "" {
		name += "+manifest/" + string(c.manifest)
	}
	return name
}

var topicNames = []string{trimmed, flushed, compacted, retained}

func partitionCases(topics ...string) (all []partitionCase) {
	for _, name := range topics {
		for _, k := range partitionKinds {
			for _, d := range k.damages() {
				if k.topics == nil || slices.Contains(k.topics, name) {
					all = append(all, partitionCase{topic: name, kind: k, damage: d, role: leader}, partitionCase{topic: name, kind: k, damage: d, role: follower})
				}
			}
		}
	}
	return all
}

// finder is what encounters the damage first, unless the node finds it at startup.
type finder string

const (
	consumer finder = "consumer"
	scrubber finder = "scrubber"
)

func TestEveryPartitionFile(t *testing.T) {
	testtier.Soak(t)
	damageTopics(t, topicNames...)
}

// damageTopics runs the cases whose names match the regular expression in KVORUM_CASES, by default all of them.
func damageTopics(t *testing.T, names ...string) {
	selected := regexp.MustCompile(os.Getenv("KVORUM_CASES"))
	for _, name := range names {
		cases := slices.DeleteFunc(partitionCases(name), func(c partitionCase) bool { return !selected.MatchString(c.String()) })
		if len(cases) == 0 {
			continue
		}
		for _, s := range []state{running, stopped, killed} {
			for _, by := range []finder{consumer, scrubber} {
				t.Run(fmt.Sprintf("%s,%s,%s", name, s, by), func(t *testing.T) { damagePartitions(t, s, by, cases) })
			}
		}
	}
}

func TestSampleOfPartitionFiles(t *testing.T) {
	t.Parallel()
	const stride = 11 // It shares no factor with the number of cases of a kind, so the damages and roles rotate.
	all := partitionCases(topicNames...)
	for i, s := range []state{running, stopped} {
		var sample []partitionCase
		for at := i * stride / 2; at < len(all); at += stride {
			sample = append(sample, all[at])
		}
		t.Run(string(s), func(t *testing.T) { damagePartitions(t, s, consumer, sample) })
	}
}

// partitionTest damages the partitions of one node.
type partitionTest struct {
	*fixture
	victim  *cluster.Node
	topics  []*topic
	cases   map[*partition]partitionCase
	damaged map[*partition]version
	passing []*partition
}

// damagePartitions runs cases on one cluster. It also applies the shared faults to the log directory that has their partitions.
func damagePartitions(t *testing.T, s state, by finder, cases []partitionCase, shared ...fault) {
	t.Parallel()
	var properties map[string]string
	if cases[0].topic == tiered {
		properties = tieredStorage(t)
	}
	x := &partitionTest{fixture: start(t, properties), cases: map[*partition]partitionCase{}, damaged: map[*partition]version{}}
	x.prepare(cases)
	x.enter(s, x.victim)
	x.once("setup", x.damage)
	for _, f := range shared {
		_, _, err := x.versions.apply(f.damage, f.kind, x.victim.DataDir())
		x.NoError(err)
	}
	if s != running {
		cluster.StartReady(x.ctx, t, x.victim)
	}
	if slices.ContainsFunc(x.topics, func(to *topic) bool { return to.name == retained }) {
		x.NoError(x.succeeds("kvorum topic restore " + retained))
	}
	x.expect(x.awaitLeaders(x.topics...))
	reads := func(p *partition) error { return p.on(x.victim.ID).checkReads(x.ctx) }
	if by == consumer {
		x.eventually("before the scrub", reads)
	}
	x.expect(x.succeeds("kvorum cluster scrub"))
	x.eventually("after the scrub", x.checkFiles)
	x.eventually("after the scrub", func(p *partition) error { return errors.Join(reads(p), p.checkReplicas(x.ctx)) })
	x.deleteStrays(s)

	for _, to := range x.topics {
		if to.name != retained {
			to.end(to.aborter)
		}
		to.writeMixed(false)
	}
	x.enter(stopped, x.victim)
	x.expect(x.verifyStorage(x.victim))
	cluster.StartReady(x.ctx, t, x.victim)
	x.expect(x.awaitLeaders(x.topics...))
	x.eventually("after a restart", func(p *partition) error { return errors.Join(reads(p), p.checkReplicas(x.ctx)) })
	x.expect(x.checkCommitted(0, 1))
	x.expect(x.succeeds("kvorum cluster health"))
	t.Logf("%d of %d cases passed", len(x.passing), len(cases))
}

// prepare creates and fills the partitions, and leaves a transaction open in those that are not deleted.
func (x *partitionTest) prepare(cases []partitionCase) {
	x.victim = x.Nodes[0]
	for _, name := range slices.Concat(topicNames, []string{tiered}) {
		own := slices.DeleteFunc(slices.Clone(cases), func(c partitionCase) bool { return c.topic != name })
		if len(own) == 0 {
			continue
		}
		var assignment [][]int32
		for _, c := range own {
			assignment = append(assignment, map[role][]int32{leader: {1, 2, 3}, follower: {2, 1, 3}}[c.role])
		}
		to := x.createTopic(name, assignment...)
		for i, p := range to.partitions {
			x.cases[p] = own[i]
		}
		x.topics = append(x.topics, to)
	}
	x.passing = partitionsOf(x.topics...)
	x.commit(0, 1)
	x.fill(func() {
		x.restart(x.victim, x.topics...)
		x.restart(x.Nodes[1], x.topics...) // The partitions that the victim follows need new leader epochs too.
	}, x.topics...)
	for _, to := range x.topics {
		if to.name != retained {
			to.begin(to.aborter)
			continue
		}
		x.Must(x.ctx, "kvorum topic delete --yes "+retained)
		x.report("setup", x.verify(to.partitions, func(p *partition) error {
			v, err := readVersion(journalKind.find(x.victim.DataDir()))
			if err == nil && !bytes.Contains(v.data, []byte("manifest/"+p.String()+".")) {
				return errors.New("the journal does not show that the retained log is synced")
			}
			return err
		}))
	}
}

func (x *partitionTest) damage(p *partition) error {
	c, dir := x.cases[p], p.dir(x.victim)
	if c.topic == retained {
		dir += ".*-delete"
	}
	_, after, err := x.versions.apply(c.damage, c.kind, dir)
	if after.path != "" {
		x.damaged[p] = version{filepath.Join(p.dir(x.victim), filepath.Base(after.path)), after.data}
	}
	if err == nil && c.manifest != "" {
		_, _, err = x.versions.apply(c.manifest, manifestKind, dir)
	}
	return err
}

// deleteStrays does what health asks of an operator after a retained log has become a stray. That happens if the node starts without the log's description.
func (x *partitionTest) deleteStrays(s state) {
	found := false
	x.once("stray logs", func(p *partition) error {
		c := x.cases[p]
		if c.topic != retained {
			return nil
		}
		strays, _ := filepath.Glob(p.dir(x.victim) + ".*-stray")
		found = found || len(strays) > 0
		if want := c.kind.pattern == manifestKind.pattern && s != running; want != (len(strays) > 0) {
			return fmt.Errorf("got the stray logs %q, want any: %t", strays, want)
		}
		return nil
	})
	if found {
		x.Must(x.ctx, "kvorum partitions strays delete --yes --topics "+retained)
	}
}

// checkFiles checks without the broker's help that the damage is gone.
func (x *partitionTest) checkFiles(p *partition) error {
	c, v := x.cases[p], x.damaged[p]
	superseded := c.damage == olderVersion && c.kind.find(p.dir(x.victim)) > v.path // Only the highest generation of a file applies.
	if v.remains() && !superseded {
		return fmt.Errorf("%s is still damaged", filepath.Base(v.path))
	}
	return p.checkSegments(x.victim)
}

// checkSegments checks that a node's segment files have valid CRCs and every local record.
func (p *partition) checkSegments(n *cluster.Node) error {
	batches, err := batchesIn(p.dir(n))
	for i, r := range p.records {
		if err == nil && r.Offset >= p.localStart && !p.removable(i) && !slices.ContainsFunc(batches, func(b storedBatch) bool { return b.contains(r.Offset) }) {
			return fmt.Errorf("the segments of %s lack offset %d", n, r.Offset)
		}
	}
	return err
}

// storedBatch is a batch and its location.
type storedBatch struct {
	batch.View
	path     string
	position int64
}

func (b storedBatch) contains(offset int64) bool {
	return int64(b.BaseOffset()) <= offset && offset < int64(b.EndOffset())
}

// batchesIn returns the batches in a partition's directory, up to the first corrupt one.
func batchesIn(dir string) (all []storedBatch, _ error) {
	paths, _ := filepath.Glob(filepath.Join(dir, "*.log"))
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			return all, err
		}
		var position int64
		for v, err := range batch.All(data) {
			if err == nil {
				err = v.CheckCRC()
			}
			if err != nil {
				return all, fmt.Errorf("%s at position %d: %w", path, position, err)
			}
			all, position = append(all, storedBatch{v, path, position}), position+int64(len(v))
		}
	}
	return all, nil
}

func (f *fixture) verifyStorage(n *cluster.Node) error {
	_, err := f.Run(f.ctx, "kvorum storage verify "+n.DataDir())
	return err
}

func (x *partitionTest) once(phase string, step func(*partition) error) {
	failed := failures{}
	for _, p := range x.passing {
		failed[p] = step(p)
	}
	x.report(phase, failed)
}

func (x *partitionTest) eventually(phase string, check func(*partition) error) {
	x.report(phase, x.verify(x.passing, check))
}

// report fails the cases of partitions, and excludes them from the later checks.
func (x *partitionTest) report(phase string, failed failures) {
	log := logOf(x.victim)
	x.passing = slices.DeleteFunc(x.passing, func(p *partition) bool {
		if failed[p] != nil {
			x.t.Errorf("case %s (%s), %s: %v\n%s", x.cases[p], p, phase, failed[p], linesAbout(log, p))
		}
		return failed[p] != nil
	})
	if !x.victim.Running() && phase != "setup" {
		x.t.Fatalf("%s has exited", x.victim)
	}
}

// expect reports an error of the whole cluster, and fails the cases whose partitions it mentions.
func (x *partitionTest) expect(err error) {
	x.t.Helper()
	if err == nil {
		return
	}
	x.t.Errorf("%.3000s", err)
	x.passing = slices.DeleteFunc(x.passing, func(p *partition) bool {
		lines := linesAbout(err.Error(), p)
		if lines != "" {
			x.t.Errorf("case %s: %s", x.cases[p], lines)
		}
		return lines != ""
	})
}
