//go:build processes

package corruption

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/setaside"
	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// The topics whose last records are set aside. A short copy fits in one page, so a zeroed page destroys its header.
const shortTail, longTail = "short-tail", "long-tail"

// exportCase damages a stray log or set-aside records.
type exportCase struct {
	partitionCase
	entry setaside.Entry
	// files holds the content after the damage.
	files []version
	// intact is the damaged file before the damage.
	intact version
}

// TestEveryUnreplicatedFile damages stray logs and set-aside records, which cannot be repaired. The node must not change their files, so the check after its
// restart also covers damage to a stopped node.
func TestEveryUnreplicatedFile(t *testing.T) {
	testtier.Soak(t)
	t.Parallel()
	all := slices.DeleteFunc(partitionCases(stray), func(c partitionCase) bool { return c.role != leader })
	for _, d := range setAsideKind.damages() {
		for _, name := range []string{shortTail, longTail} {
			all = append(all, partitionCase{topic: name, kind: setAsideKind, damage: d, role: leader})
		}
	}
	f := start(t, nil)
	victim, cases := f.Nodes[0], map[*partition]*exportCase{}
	create := func(name string) *topic {
		own := slices.DeleteFunc(slices.Clone(all), func(c partitionCase) bool { return c.topic != name })
		to := f.createTopic(name, slices.Repeat([][]int32{{1, 2}}, len(own))...)
		f.setConfig(name, "min.insync.replicas", "1")
		for i, p := range to.partitions {
			cases[p] = &exportCase{partitionCase: own[i]}
		}
		return to
	}
	f.diverge(create(stray), create(shortTail), create(longTail))
	entries := f.awaitUnreplicated(len(cases))
	f.recordFiles(victim)
	for p, c := range cases {
		c.entry = entries[p.String()]
		f.NoError(c.apply(f.versions))
	}
	for _, s := range []state{running, stopped} {
		if s == stopped {
			victim.Stop(t)
			cluster.StartReady(f.ctx, t, victim)
		}
		f.NoError(f.succeeds("kvorum cluster scrub"))
		for p, c := range cases {
			if err := errors.Join(c.checkExport(f, p), c.checkUnchanged()); err != nil {
				t.Errorf("case %s (%s), %s: %v", c, p, s, err)
			}
		}
	}
	t.Logf("%d cases", len(cases))
}

// diverge writes records that only node 1 has, and elects node 2 instead. Node 1 remains a replica only of the last two topics.
func (f *fixture) diverge(moved, short, long *topic) {
	victim, successor := f.Nodes[0], f.Nodes[1]
	f.fill(func() { f.restart(victim, moved, short, long) }, moved)
	successor.Stop(f.t)
	moved.writeMixed(false)
	short.write(short.plain)
	long.writeMixed(false)
	victim.Stop(f.t)
	cluster.StartReady(f.ctx, f.t, successor)
	for _, to := range []*topic{moved, short, long} {
		f.NoError(f.until(func(ctx context.Context) error {
			_, _ = f.Run(ctx, "kvorum partitions elect --unclean --topics "+to.name) // Only the outcome matters.
			return cluster.CheckPartitions(ctx, f.Admin(), to.name, func(p kadm.PartitionDetail) bool { return p.Leader == successor.ID })
		}))
	}
	var assignment kadm.AlterPartitionAssignmentsReq
	for _, p := range moved.partitions {
		assignment.Assign(moved.name, p.index, []int32{successor.ID})
	}
	results, err := f.Admin().AlterPartitionAssignments(f.ctx, assignment)
	f.NoError(errors.Join(err, results.Error()))
	cluster.StartReady(f.ctx, f.t, victim)
}

// awaitUnreplicated returns the set-aside records and the stray logs with unique records, by partition.
func (f *fixture) awaitUnreplicated(count int) map[string]setaside.Entry {
	entries := map[string]setaside.Entry{}
	f.NoError(f.until(func(ctx context.Context) error {
		for _, command := range []string{"strays list", "set-aside list " + shortTail + " " + longTail} {
			var listed []setaside.Entry
			out, err := f.Run(ctx, "kvorum partitions "+command+" -o json")
			if err = errors.Join(err, json.Unmarshal([]byte(out), &listed)); err != nil {
				return err
			}
			for _, a := range listed {
				if a.Stray == nil || a.Stray.Unique {
					a.Path = filepath.Join(f.Nodes[0].DataDir(), filepath.Base(a.Path))
					entries[a.TopicPartition().String()] = a
				}
			}
		}
		if len(entries) != count {
			return fmt.Errorf("got %d stray logs and set-aside copies, want %d", len(entries), count)
		}
		return nil
	}))
	return entries
}

func (c *exportCase) apply(h history) error {
	k, dir, files := c.kind, c.entry.Path, filepath.Join(c.entry.Path, "*")
	if c.topic != stray {
		dir, k.pattern = filepath.Split(c.entry.Path)
		files = c.entry.Path
	}
	var err error
	c.intact, _, err = h.apply(c.damage, k, dir)
	paths, _ := filepath.Glob(files)
	for _, path := range paths {
		data, readErr := os.ReadFile(path)
		c.files, err = append(c.files, version{path, data}), errors.Join(err, readErr)
	}
	return err
}

func (c *exportCase) checkUnchanged() error {
	for _, v := range c.files {
		// A shutdown restores the topic ID from the manifest, because Apache Kafka does not start with an unreadable one.
		restored := v.path == c.intact.path && c.kind.pattern == "partition.metadata" && c.intact.remains()
		if !v.remains() && !restored {
			return fmt.Errorf("the node has changed or deleted %s", v.path)
		}
	}
	return nil
}

var (
	exportedRecord = regexp.MustCompile(`(?m)^record .*\n`)
	explanation    = regexp.MustCompile(`corrupt bytes|is incomplete|no such file`)
)

// checkExport checks that an export prints only original records. It must print all of them, unless their own file is damaged and the command reports that.
func (c *exportCase) checkExport(f *fixture, p *partition) error {
	command := "set-aside"
	if c.topic == stray {
		command = "strays"
	}
	out, err := f.Run(f.ctx, fmt.Sprintf(`kvorum partitions %s export %s -f 'record %%o %%k %%v\n'`, command, c.entry.ID))
	got, message := exportedRecord.FindAllString(out, -1), exportedRecord.ReplaceAllString(out, "")
	var want []string
	for _, r := range p.records {
		want = append(want, fmt.Sprintf("record %d %s %s\n", r.Offset, r.Key, r.Value))
	}
	switch {
	case slices.ContainsFunc(got, func(line string) bool { return !slices.Contains(want, line) }):
		return fmt.Errorf("%w: the export has an altered record", errWrong)
	case err == nil && !slices.Equal(got, want):
		return fmt.Errorf("%w: the export succeeds with %d of %d records", errWrong, len(got), len(want))
	case err == nil:
	case c.kind.pattern == manifestKind.pattern && slices.Equal(got, want) && strings.Contains(message, "may be incomplete"): // Nothing proves that it is not.
	case c.topic != stray && strings.Contains(message, "no broker lists"):
		if health, err := f.Run(f.ctx, "kvorum cluster health"); c.damage != deletion && (err == nil || !strings.Contains(health, c.entry.ID)) {
			return fmt.Errorf("the copy is neither listed nor reported:\n%s", health)
		}
	case c.topic == stray && c.kind.pattern != "*.log", !explanation.MatchString(message):
		return fmt.Errorf("the export fails after %d records with: %s", len(got), message)
	case len(got) < len(want)/3 && c.topic != shortTail && len(c.files) > 0: // The damage affects at most about half of the batches.
		return fmt.Errorf("the export omits intact records, and has only %d of %d: %s", len(got), len(want), message)
	}
	return nil
}
