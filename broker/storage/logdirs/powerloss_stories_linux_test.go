package logdirs

import (
	"slices"
	"testing"

	"kvorum/internal/testkit/testtier"
)

// killSoon is the name of a scripted step that kills the broker within its next few file system calls.
const killSoon = "kill soon"

// script returns a process that starts the broker and applies the named steps to the partition of a topic.
func script(topic string, names ...string) process {
	return func(m *crashModel) error {
		err := m.start()
		p := m.partitions[slices.IndexFunc(m.partitions, func(p *modelPartition) bool { return p.name.Topic == topic })]
		for _, name := range names {
			switch {
			case err != nil || m.fs.Killed():
			case name == killSoon:
				m.fs.KillAfter(m.random.IntN(12))
			default:
				err = m.apply(modelSteps[slices.IndexFunc(modelSteps, func(s modelStep) bool { return s.name == name })], p)
			}
		}
		return err
	}
}

// TestPowerLossStories runs sequences of operations that few seeds of TestAcknowledgedRecordsSurvivePowerLoss reach. The seeds vary the power losses.
func TestPowerLossStories(t *testing.T) {
	t.Parallel()
	testtier.Sequential(t)
	const add, flush, checkpoint = "append", "complete the flush", "checkpoint the offsets"
	for name, processes := range map[string][]process{
		"a torn tail does not return after a roll": {
			script("a", add, flush, checkpoint, add, add, add),
			script("a", "roll"),
		},
		"a compacted log has no gap before a new segment": {
			script(compactedTopic, add, flush, add, "roll", add),
		},
		"a compacted log has no gap with the default flush.messages": {
			script(compactedTopic, "change flush.messages", add, add, add, "roll", add),
		},
		"a restored log retains its leader epochs": {
			script("a", add, flush, "change the leader", add, flush, "roll", add, flush, "delete and restore", checkpoint),
		},
		"a new log does not inherit the checkpoints of a moved log": {
			script("a", add, add, add, "roll", "flush in the background", checkpoint, "move", "delete and create again", add, flush),
		},
		"a new log does not inherit the start offset of a deleted log": {
			script("a", add, add, add, add, flush, "advance the high watermark", "delete records", killSoon, "delete and create again"),
			script("a", add, flush),
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(16) {
				if err := newCrashModel(t, seed).run(processes...); err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
			}
		})
	}
}
