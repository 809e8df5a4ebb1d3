package metadata

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/admin/internal/conn"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
	"kvorum/snapshot"
)

// bareLogDir returns a formatted log directory with an empty __cluster_metadata-0 and a directory for each partition.
func bareLogDir(t *testing.T, node kafka.NodeID, id kafka.DirectoryID, partitions ...string) string {
	t.Helper()
	dir := t.TempDir()
	if err := nodedir.WriteMeta(dir, &nodedir.MetaProperties{Version: 1, ClusterID: oldCluster, NodeID: node, DirectoryID: id}); err != nil {
		t.Fatal(err)
	}
	for _, name := range append(partitions, nodedir.MetadataDir) {
		if err := os.Mkdir(filepath.Join(dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestRecoveryReadsTheCheckpointNextToAnEmptiedMetadataLog(t *testing.T) {
	older := oldController(t, 2, 1, func(l *oldLog) { l.begin().records(1, topic("a")) })
	state, latest, err := readCopy(oldController(t, 1, 1, func(l *oldLog) { l.begin().records(1, topic("a"), topic("b")) }))
	if err != nil {
		t.Fatal(err)
	}
	dir := bareLogDir(t, 1, directoryID(1))
	header := snapshot.Header{KRaftVersion: &record.KRaftVersion{KRaftVersion: 1}, Voters: state.Voters}
	if err := writeRecords(dir, latest.end(), header, state.Image, 0, func(r record.Record) record.Record { return r }); err != nil {
		t.Fatal(err)
	}
	plan, err := (&Recovery{Copies: []string{older, dir}}).Plan(t.Context(), conn.Access{})
	if err != nil || plan.TakenFrom != dir || plan.Topics != 2 || !slices.Equal(plan.WithoutMetadata, []string{dir}) {
		t.Errorf("the plan does not use the saved checkpoint: %+v, %v", plan, err)
	}
}

func TestRecoveryDoesNotCountEmptyDisksAsSurvivors(t *testing.T) {
	register := func(id int) record.Message {
		return record.Message{Version: 3, Record: &record.RegisterBrokerRecord{BrokerID: kafka.BrokerID(id), LogDirs: []kafka.UUID{directoryID(id)}}}
	}
	// Broker 5 has the only replica of a-0, and broker 6 has no replicas.
	backup := oldController(t, 1, 1, func(l *oldLog) {
		l.begin().records(1, register(5), register(6), topic("a"), record.Message{Record: onBroker()})
	})
	unused, replaced, lost := bareLogDir(t, 6, directoryID(6)), directoryID(9), []kafka.BrokerID{5}
	for _, c := range []struct {
		name              string
		dir               string
		lost              []kafka.BrokerID
		survives, refused bool
	}{
		{name: "original disk", dir: bareLogDir(t, 5, directoryID(5), "a-0"), survives: true},
		{name: "disk that was replaced and refilled after the backup", dir: bareLogDir(t, 5, replaced, "a-0"), survives: true},
		{name: "original disk, declared lost", dir: bareLogDir(t, 5, directoryID(5), "a-0"), lost: lost},
		{name: "empty disk", dir: bareLogDir(t, 5, replaced), refused: true},
		{name: "empty disk with the old ID", dir: bareLogDir(t, 5, directoryID(5)), refused: true},
		{name: "empty disk, declared lost", dir: bareLogDir(t, 5, replaced), lost: lost},
	} {
		t.Run(c.name, func(t *testing.T) {
			plan, err := (&Recovery{Copies: []string{backup, c.dir, unused}, Lost: c.lost}).Plan(t.Context(), conn.Access{})
			if err != nil {
				t.Fatal(err)
			}
			for _, b := range plan.Brokers {
				if want := c.survives || b.ID == 6; b.Stopped() != want {
					t.Errorf("broker %d survives: %t, want %t (%s)", b.ID, b.Stopped(), want, b.Why)
				}
			}
			if slices.Contains(plan.Doubtful, "a-0") == c.survives || strings.Contains(plan.Problem, "brokers [5]") != c.refused {
				t.Errorf("in doubt: %v, problem: %q", plan.Doubtful, plan.Problem)
			}
		})
	}
}

func TestRecoveryTreatsUnseenPartitionsAsUnverified(t *testing.T) {
	part := onBroker()
	part.Replicas, part.ISR, part.Leader = []kafka.BrokerID{3}, []kafka.BrokerID{3}, 3
	register := record.Message{Version: 3, Record: &record.RegisterBrokerRecord{BrokerID: 3, LogDirs: []kafka.UUID{directoryID(3)}}}
	node := importer(t, 3, oldController(t, 3, 1, func(l *oldLog) { l.begin().records(1, register, topic("a"), record.Message{Record: part}) }),
		oldController(t, 1, 1, func(l *oldLog) { l.begin() }))
	if _, err := node.Run(); err != nil {
		t.Fatal(err)
	}
	check := func(name string, lost, unverified []kafka.BrokerID, doubtful []string, copies ...string) {
		t.Helper()
		plan, err := (&Recovery{Copies: append(copies, node.MetadataLogDir), Lost: lost}).Plan(t.Context(), conn.Access{})
		if err != nil {
			t.Fatal(err)
		}
		if plan.Problem != "" || !slices.Equal(plan.Unverified, unverified) || !slices.Equal(plan.Doubtful, doubtful) {
			t.Errorf("%s: problem %q, unverified %v, in doubt %v", name, plan.Problem, plan.Unverified, plan.Doubtful)
		}
	}
	three := []kafka.BrokerID{3}
	check("only metadata", nil, three, nil)
	check("only metadata, declared lost", three, nil, []string{"a-0"})
	check("partitions in another directory", nil, nil, nil, bareLogDir(t, 3, directoryID(9), "a-0"))
	if err := os.Mkdir(filepath.Join(node.MetadataLogDir, "a-0"), 0o755); err != nil {
		t.Fatal(err)
	}
	check("partitions next to the metadata", nil, nil, nil)
}
