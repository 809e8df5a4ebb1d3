package metadata

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/admin/internal/conn"
	"kvorum/broker/quorumrecovery"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
)

// onBroker returns partition 0 of topic a, with its only replica on broker 5.
func onBroker() *record.PartitionRecord {
	return &record.PartitionRecord{TopicID: kafka.UUID{0: 9, 1: 'a'}, Replicas: []kafka.BrokerID{5}, ISR: []kafka.BrokerID{5},
		Leader: 5, LeaderEpoch: 3, PartitionEpoch: 4}
}

// TestRecovery checks that the new quorum starts far beyond the end of the latest copy, and that its controllers can import it.
func TestRecovery(t *testing.T) {
	begun := func(l *oldLog) *oldLog { return l.begin().records(1, topic("a")) }
	old := oldController(t, 1, 1, func(l *oldLog) { begun(l) })
	latest := oldController(t, 2, 1, func(l *oldLog) {
		begun(l).records(2, topic("b"), record.Message{Record: onBroker()},
			record.Message{Record: &record.ProducerIDsRecord{BrokerID: 5, BrokerEpoch: 1, NextProducerID: 7000}})
	})
	r := &Recovery{Copies: []string{latest, old}, To: filepath.Join(t.TempDir(), "new")}
	plan, err := r.Run(t.Context(), conn.Access{})
	if err != nil || plan.TakenFrom != latest || plan.ClusterID != oldCluster || len(plan.Written) != 3 || plan.Topics != 2 {
		t.Fatalf("%+v, %v", plan, err)
	}
	rerun, err := r.Run(t.Context(), conn.Access{}) // as after a crash
	if err != nil || rerun.NewOffset != plan.NewOffset || rerun.NewEpoch != plan.NewEpoch || !slices.Equal(rerun.Controllers, plan.Controllers) {
		t.Errorf("second run: %+v, %v", rerun, err)
	}
	if _, err := (&Recovery{Copies: r.Copies, To: latest}).Run(t.Context(), conn.Access{}); err == nil || !strings.Contains(err.Error(), "must be empty") {
		t.Errorf("non-empty output directory: got %v", err)
	}
	i := importer(t, 3, plan.Written...)
	imported, err := i.Run()
	if err != nil || imported.EpochBase <= plan.NewEpoch || imported.EndOffset != plan.NewOffset {
		t.Fatalf("%+v, %v", imported, err)
	}
	meta, err := nodedir.ReadMeta(i.MetadataLogDir)
	if err != nil || meta.DirectoryID != plan.Controllers[2].DirectoryID || meta.DirectoryID == directoryID(3) {
		t.Errorf("%+v, %v", meta, err)
	}
	state, err := openMetadata(t, i.MetadataLogDir).StateAt(EndOfLog)
	if err != nil {
		t.Fatal(err)
	}
	im, last := state.Image, plan.Copies[0].EndOffset-1
	part := im.Partition(onBroker().TopicID, 0)
	if im.TopicCount() != 2 || im.At().Offset < last+quorumrecovery.Jump || im.ProducerIDs().Next < 7000+quorumrecovery.Jump*1000 ||
		part == nil || part.LeaderEpoch != 3 || len(state.Voters.Voters) != 3 {
		t.Errorf("the new quorum starts at %+v, partition %+v, voters %+v", im.At(), part, state.Voters)
	}
}

func TestRecoveryResumesAfterAPartialManifest(t *testing.T) {
	old := oldController(t, 1, 1, func(l *oldLog) { l.begin().records(1, topic("a")) })
	r := &Recovery{Copies: []string{old}, To: t.TempDir()}
	if err := os.WriteFile(filepath.Join(r.To, "recovery.json.tmp"), []byte(`{"recov`), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := CheckRecoveryDir(r.To); err != nil {
		t.Errorf("the check of a dry run failed: %v", err)
	}
	plan, err := r.Run(t.Context(), conn.Access{})
	if err != nil {
		t.Fatal(err)
	}
	if id, err := BegunRecovery(r.To); err != nil || id != plan.Recovery {
		t.Errorf("the manifest has recovery %s (%v), want %s", id, err, plan.Recovery)
	}
}

// TestRecoveryRejectedIfBrokerMayBeAhead checks that a recovery is refused while a broker may be ahead of the copy.
func TestRecoveryRejectedIfBrokerMayBeAhead(t *testing.T) {
	dir := oldController(t, 1, 1, func(l *oldLog) { l.begin().records(1, topic("a"), record.Message{Record: onBroker()}) })
	state, err := openMetadata(t, dir).StateAt(EndOfLog)
	if err != nil {
		t.Fatal(err)
	}
	last := state.Image.At().Offset
	const jumped = 3 + quorumrecovery.Jump
	for _, c := range []struct {
		name        string
		broker      RecoveryBroker
		r           Recovery
		wantProblem string
		lost        int // number of partitions that are in doubt and offline
		epoch       kafka.LeaderEpoch
	}{
		{"broker at the same offset", RecoveryBroker{Offset: last}, Recovery{}, "", 0, 3},
		{"broker ahead", RecoveryBroker{Offset: last + 1}, Recovery{}, "are ahead of", 0, jumped},
		{"broker ahead, copy selected explicitly", RecoveryBroker{Offset: last + 1}, Recovery{Take: dir}, "", 0, jumped},
		{"broker unresponsive", RecoveryBroker{Offset: kafka.NoOffset}, Recovery{}, "are not responding", 1, jumped},
		{"broker declared lost", RecoveryBroker{Offset: kafka.NoOffset}, Recovery{Lost: []kafka.BrokerID{5}}, "", 1, jumped},
		{"broker already fenced", RecoveryBroker{Offset: kafka.NoOffset, Fenced: true}, Recovery{}, "", 1, jumped},
	} {
		c.broker.ID = 5
		p := &RecoveryPlan{image: state.Image, Brokers: []RecoveryBroker{c.broker}}
		p.evaluate(&c.r)
		p.settle()
		if !strings.Contains(p.Problem, c.wantProblem) || (p.Refusal() == nil) != (c.wantProblem == "") || len(p.Doubtful) != c.lost || len(p.Offline) != c.lost {
			t.Errorf("%s: %q, in doubt %v, offline %v", c.name, p.Problem, p.Doubtful, p.Offline)
		}
		if r := p.carry(onBroker()).(*record.PartitionRecord); r.LeaderEpoch != c.epoch || r.PartitionEpoch-4 != kafka.PartitionEpoch(c.epoch-3) {
			t.Errorf("%s: leader epoch %d, partition epoch %d", c.name, r.LeaderEpoch, r.PartitionEpoch)
		}
	}
}

// TestRecoveryFromOlderCopy checks that an older copy can be selected, and that the plan lists everything that is lost.
func TestRecoveryFromOlderCopy(t *testing.T) {
	older := oldController(t, 1, 1, func(l *oldLog) { l.begin().records(1, topic("a")) })
	latest := oldController(t, 2, 1, func(l *oldLog) { l.begin().records(1, topic("a")).records(2, topic("b")) })
	for _, copies := range [][]string{{older, latest}, {latest, older}} {
		plan, err := (&Recovery{Copies: copies, Take: older}).Plan(t.Context(), conn.Access{})
		if err != nil || plan.TakenFrom != older || plan.Topics != 1 || len(plan.Lost) == 0 {
			t.Fatalf("%+v, %v", plan, err)
		}
		for _, d := range plan.Lost {
			if !strings.Contains(d.Path, "/b") && !strings.Contains(d.Path, topic("b").Record.(*record.TopicRecord).TopicID.String()) {
				t.Errorf("%s is wrongly reported as lost: %+v", d.Path, d)
			}
		}
	}
	if _, err := (&Recovery{Copies: []string{latest}, Take: older}).Plan(t.Context(), conn.Access{}); err == nil || !strings.Contains(err.Error(), "not among") {
		t.Error(err)
	}
}

// TestRecoveryOfASurvivor checks that a surviving controller's directory keeps its ID and the partitions of the broker on the same node. Its old log
// is set aside, even if the import is interrupted.
func TestRecoveryOfASurvivor(t *testing.T) {
	first := importer(t, 3, oldController(t, 3, 1, func(l *oldLog) { l.begin().records(1, topic("a")) }),
		oldController(t, 1, 1, func(l *oldLog) { l.begin() }))
	if _, err := first.Run(); err != nil {
		t.Fatal(err)
	}
	dir := first.MetadataLogDir
	partition := filepath.Join(dir, "a-0", "00000000000000000000.log")
	if err := os.Mkdir(filepath.Dir(partition), 0o755); err != nil {
		t.Fatal(err)
	}
	write(t, partition, []byte("records"))
	meta, err := os.Stat(filepath.Join(dir, nodedir.MetaFile))
	if err != nil {
		t.Fatal(err)
	}

	other := &Recovery{Copies: []string{filepath.Join(oldController(t, 1, 1, func(l *oldLog) { l.begin().records(1, topic("a")) }))}, To: t.TempDir()}
	unrelated, err := other.Run(t.Context(), conn.Access{})
	if err != nil {
		t.Fatal(err)
	}
	i := importer(t, 3, unrelated.Written...)
	i.LogDirs, i.MetadataLogDir = []string{dir}, dir
	if _, err := i.Run(); err == nil || !strings.Contains(err.Error(), "specify this directory as a copy") {
		t.Errorf("import into a surviving directory that was not a copy: got %v", err)
	}

	r := &Recovery{Copies: []string{dir}, To: filepath.Join(t.TempDir(), "new")}
	plan, err := r.Run(t.Context(), conn.Access{})
	if err != nil || plan.Controllers[2].DirectoryID != directoryID(3) || plan.Controllers[1].DirectoryID == directoryID(2) {
		t.Fatalf("%+v, %v", plan, err)
	}
	i.Sources = plan.Written
	target := filepath.Join(dir, nodedir.MetadataDir)
	write(t, filepath.Join(target, diskspace.ReserveFile), []byte("reserved"))
	for _, interrupted := range []bool{false, true} {
		if interrupted { // after the old log was set aside
			if err := os.Rename(target, target+".import"); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := i.Run(); err != nil {
			t.Fatal(err)
		}
		state, _, err := readCopy(dir)
		if err != nil || state.Image.At().Offset < quorumrecovery.Jump {
			t.Fatalf("%+v, %v", state, err)
		}
		if !isDir(filepath.Join(target, replacedDir, nodedir.StoreDir)) {
			t.Error("the old log was not preserved")
		}
		if _, err := os.Stat(filepath.Join(target, replacedDir, diskspace.ReserveFile)); err == nil {
			t.Error("the old log still reserves disk space")
		}
	}
	now, err := os.Stat(filepath.Join(dir, nodedir.MetaFile))
	if text, unread := os.ReadFile(partition); err != nil || unread != nil || string(text) != "records" || !os.SameFile(meta, now) {
		t.Errorf("the partition has %q, %v; meta.properties is the same file: %t", text, unread, os.SameFile(meta, now))
	}
}
