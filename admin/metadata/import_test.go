package metadata

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
)

const oldCluster = "oldOldOldOldOldOldOldA"

func directoryID(n int) kafka.DirectoryID { return kafka.UUID{0: 1, 15: byte(n)} }

// oldController writes the directory of an Apache Kafka controller, with the log that grow builds and a quorum-state file with the given epoch.
func oldController(t *testing.T, node int, epoch int, grow func(l *oldLog)) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), fmt.Sprintf("controller-%d", node))
	metadata := filepath.Join(dir, nodedir.MetadataDir)
	if err := os.MkdirAll(metadata, 0o755); err != nil {
		t.Fatal(err)
	}
	meta := &nodedir.MetaProperties{Version: 1, ClusterID: oldCluster, NodeID: kafka.NodeID(node), DirectoryID: directoryID(node)}
	if err := nodedir.WriteMeta(dir, meta); err != nil {
		t.Fatal(err)
	}
	l := &oldLog{t: t}
	grow(l)
	write(t, filepath.Join(metadata, "00000000000000000000.log"), l.data)
	write(t, filepath.Join(metadata, nodedir.QuorumStateFile),
		fmt.Appendf(nil, `{"leaderId":-1,"leaderEpoch":%d,"votedId":-1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}`, epoch))
	return dir
}

func write(t *testing.T, path string, content []byte) {
	t.Helper()
	if err := os.WriteFile(path, content, 0o644); err != nil {
		t.Fatal(err)
	}
}

// oldLog builds a metadata log.
type oldLog struct {
	t    *testing.T
	data []byte
	end  kafka.Offset
}

// begin writes the records of the first leader of a dynamic quorum with nodes 1 to 3.
func (l *oldLog) begin() *oldLog {
	voters := record.KRaftVoters{}
	for n := 1; n <= 3; n++ {
		voters.Voters = append(voters.Voters, record.QuorumVoter{
			VoterID: kafka.NodeID(n), VoterDirectoryID: directoryID(n),
			Endpoints:           []record.VoterEndpoint{{Name: "CONTROLLER", Host: "localhost", Port: uint16(9090 + n)}},
			KRaftVersionFeature: record.KRaftVersionRange{MaxSupportedVersion: 1},
		})
	}
	data, err := batchAfter(0, 1, 1000, &record.LeaderChange{LeaderID: 1}, &record.KRaftVersion{KRaftVersion: 1}, &voters)
	if err != nil {
		l.t.Fatal(err)
	}
	l.data, l.end = append(l.data, data...), l.end+3
	return l.records(1, featureRecord(image.FeatureMetadataVersion, 30))
}

func (l *oldLog) records(epoch kafka.LeaderEpoch, messages ...record.Message) *oldLog {
	var values [][]byte
	for _, m := range messages {
		v, err := m.Append(nil)
		if err != nil {
			l.t.Fatal(err)
		}
		values = append(values, v)
	}
	l.data = batch.AppendData(l.data, l.end, epoch, 1000+int64(l.end), values)
	l.end += kafka.Offset(len(values))
	return l
}

func topic(name string) record.Message {
	return record.Message{Record: &record.TopicRecord{Name: name, TopicID: kafka.UUID{0: 9, 1: name[0]}}}
}

// importer returns an Import of sources into a new directory of a node.
func importer(t *testing.T, node int, sources ...string) *Import {
	dir := filepath.Join(t.TempDir(), "new")
	return &Import{Sources: sources, NodeID: kafka.NodeID(node), LogDirs: []string{dir}, MetadataLogDir: dir, Listener: "CONTROLLER"}
}

// threeControllers returns three diverging logs. Controller 1 has the longest log, but its last epoch is old. Controllers 2 and 3 are in the latest
// epoch, and 3 has one more uncommitted record. Controller 1 has seen a higher epoch.
func threeControllers(t *testing.T) []string {
	old := func(l *oldLog) *oldLog { return l.begin().records(1, topic("a")) }
	return []string{
		oldController(t, 1, 9, func(l *oldLog) { old(l).records(1, topic("x")).records(1, topic("y")).records(1, topic("z")) }),
		oldController(t, 2, 7, func(l *oldLog) { old(l).records(4, topic("b")) }),
		oldController(t, 3, 7, func(l *oldLog) { old(l).records(4, topic("b")).records(4, topic("c")) }),
	}
}

func TestImportSelectsMostRecentLog(t *testing.T) {
	dirs := threeControllers(t)
	for _, c := range []struct {
		name   string
		of     []int
		taken  int
		end    kafka.Offset
		topics string
		base   kafka.LeaderEpoch
	}{
		{"all", []int{0, 1, 2}, 2, 7, "a b c", 1009},
		{"in another order", []int{2, 1, 0}, 2, 7, "a b c", 1009},
		{"a majority with the old log", []int{0, 1}, 1, 6, "a b", 1009},
		{"a majority without it", []int{1, 2}, 2, 7, "a b c", 1007},
	} {
		t.Run(c.name, func(t *testing.T) {
			var sources []string
			for _, n := range c.of {
				sources = append(sources, dirs[n])
			}
			i := importer(t, 1, sources...)
			plan, err := i.Run()
			if err != nil {
				t.Fatal(err)
			}
			if plan.TakenFrom != dirs[c.taken] || plan.EndOffset != c.end || plan.EpochBase != c.base || len(plan.Voters) != 3 {
				t.Errorf("%+v", plan)
			}
			state, err := openMetadata(t, i.MetadataLogDir).StateAt(EndOfLog)
			if err != nil {
				t.Fatal(err)
			}
			var names []string
			for topic := range state.Image.TopicsByName("") {
				names = append(names, topic.Name)
			}
			if got := strings.Join(names, " "); got != c.topics {
				t.Errorf("got topics %s, want %s", got, c.topics)
			}
		})
	}
}

// TestImportIsDeterministic checks that every controller gets the same log under its own identity, and that the sources are unchanged.
func TestImportIsDeterministic(t *testing.T) {
	dirs := threeControllers(t)
	before := contents(t, dirs...)
	var first string
	for node := 1; node <= 3; node++ {
		i := importer(t, node, dirs...)
		i.LogDirs = append(i.LogDirs, filepath.Join(t.TempDir(), "second"))
		plan, err := i.Run()
		if err != nil {
			t.Fatal(err)
		}
		for n, dir := range i.LogDirs {
			meta, err := nodedir.ReadMeta(dir)
			if err != nil || meta.ClusterID != oldCluster || meta.NodeID != kafka.NodeID(node) || (meta.DirectoryID == directoryID(node)) != (n == 0) {
				t.Errorf("node %d: %+v, %v", node, meta, err)
			}
		}
		id, err := nodedir.ReadIdentity(filepath.Join(i.MetadataLogDir, nodedir.MetadataDir))
		if err != nil || id.EpochBase != plan.EpochBase || !slices.Equal(id.Voters, plan.Voters) || id.Voters[node-1].DirectoryID != directoryID(node) {
			t.Errorf("node %d: %+v, %v", node, id, err)
		}
		got := plan.Digest + dumped(t, openMetadata(t, i.MetadataLogDir), DumpText, 0, EndOfLog)
		if first == "" {
			first = got
		}
		if got != first {
			t.Errorf("node %d has\n%s\nand node 1\n%s", node, got, first)
		}
		if _, err := i.Run(); err == nil || !strings.Contains(err.Error(), "already formatted") {
			t.Errorf("second import: got %v", err)
		}
	}
	if contents(t, dirs...) != before {
		t.Error("a source was changed")
	}
}

func contents(t *testing.T, dirs ...string) string {
	t.Helper()
	var out strings.Builder
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
			if err != nil || e.IsDir() {
				return err
			}
			content, err := os.ReadFile(path)
			fmt.Fprintf(&out, "%s %x\n", path, content)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return out.String()
}

func TestImportErrors(t *testing.T) {
	dirs := threeControllers(t)
	foreign := oldController(t, 2, 1, func(l *oldLog) { l.begin() })
	if err := nodedir.WriteMeta(foreign, &nodedir.MetaProperties{Version: 1, ClusterID: "another", NodeID: 2, DirectoryID: directoryID(2)}); err != nil {
		t.Fatal(err)
	}
	replaced := oldController(t, 2, 1, func(l *oldLog) { l.begin() })
	if err := nodedir.WriteMeta(replaced, &nodedir.MetaProperties{Version: 1, ClusterID: oldCluster, NodeID: 2, DirectoryID: directoryID(22)}); err != nil {
		t.Fatal(err)
	}
	corrupt := oldController(t, 2, 7, func(l *oldLog) {
		l.begin().records(4, topic("b"))
		l.data[200] ^= 1
	})
	odd := oldController(t, 2, 7, func(l *oldLog) { l.begin() })
	write(t, filepath.Join(odd, nodedir.MetadataDir, nodedir.QuorumStateFile), []byte(`{"leaderEpoch":3,"data_version":2}`))
	level := func(mv int16) func(l *oldLog) {
		return func(l *oldLog) { l.begin().records(1, featureRecord(image.FeatureMetadataVersion, mv)) }
	}
	for _, c := range []struct {
		name    string
		node    int
		sources []string
		want    string
	}{
		{"none", 1, nil, "no source directory specified"},
		{"a minority", 1, dirs[:1], "not a majority"},
		{"the same source twice", 1, []string{dirs[0], dirs[0]}, "both belong to node 1"},
		{"two clusters", 1, []string{dirs[0], foreign}, "belongs to cluster another"},
		{"target is not a voter", 7, dirs, "node 7 is not one of the voters"},
		{"source is not a voter", 1, append(slices.Clone(dirs), oldController(t, 4, 1, func(l *oldLog) { l.begin() })),
			"belongs to node 4, which is not one of the voters"},
		{"a replaced disk", 1, []string{dirs[0], replaced}, "was replaced"},
		{"corrupt log", 1, []string{dirs[0], corrupt}, "batch is corrupt"},
		{"unknown quorum-state version", 1, []string{dirs[0], odd}, "unsupported version"},
		{"nothing", 1, []string{oldController(t, 1, 0, func(*oldLog) {}), oldController(t, 2, 0, func(*oldLog) {})}, "nothing to import"},
		{"too old", 1, []string{oldController(t, 1, 0, level(4)), oldController(t, 2, 0, level(4))}, "metadata.version is 3.3-IV0"},
		{"too new", 1, []string{oldController(t, 1, 0, level(34)), oldController(t, 2, 0, level(34))}, "metadata.version 34"},
		{"migrating", 1, []string{oldController(t, 1, 0, migrating), oldController(t, 2, 0, migrating)}, "migration from ZooKeeper"},
		{"unformatted directory", 1, []string{t.TempDir()}, "not formatted"},
	} {
		i := importer(t, c.node, c.sources...)
		if _, err := i.Run(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
		if _, err := os.Stat(i.MetadataLogDir); err == nil {
			t.Errorf("%s: the failed import wrote files", c.name)
		}
	}
}

func migrating(l *oldLog) {
	l.begin().records(1, record.Message{Record: &record.ZkMigrationStateRecord{ZkMigrationState: 1}})
}

// TestImportTornTail checks that a torn tail, which Apache Kafka would truncate, is skipped and reported.
func TestImportTornTail(t *testing.T) {
	whole := oldController(t, 1, 4, func(l *oldLog) { l.begin() })
	torn := oldController(t, 2, 4, func(l *oldLog) {
		l.begin().records(3, topic("a")).records(3, topic("b"))
		l.data = l.data[:len(l.data)-5]
	})
	i := importer(t, 2, whole, torn)
	plan, err := i.Run()
	if err != nil || plan.TakenFrom != torn || plan.EndOffset != 5 || !strings.Contains(strings.Join(plan.Notes, " "), "torn at offset 5") {
		t.Fatalf("%+v, %v", plan, err)
	}
	if got := dumped(t, openMetadata(t, i.MetadataLogDir), DumpText, 4, EndOfLog); strings.Count(got, "| offset") != 1 {
		t.Errorf("imported\n%s", got)
	}
}

// TestImportStartsAtACheckpoint checks that a checkpoint beyond the end of the log replaces the log.
func TestImportStartsAtACheckpoint(t *testing.T) {
	golden := apacheDir(t, "4.3.1-small") // log from offset 0, and checkpoints up to 497
	meta := &nodedir.MetaProperties{Version: 1, ClusterID: oldCluster, NodeID: 1, DirectoryID: directoryID(1)}
	if err := nodedir.WriteMeta(golden, meta); err != nil {
		t.Fatal(err)
	}
	s, err := readSource(golden)
	if err != nil {
		t.Fatal(err)
	}
	log := filepath.Join(golden, nodedir.MetadataDir, "00000000000000000000.log")
	cut := int64(0)
	for v, err := range fileBatches(log, 0) {
		if err != nil {
			t.Fatal(err)
		}
		if v.BaseOffset() >= 20 {
			break
		}
		cut += int64(v.Size())
	}
	if err := os.Truncate(log, cut); err != nil {
		t.Fatal(err)
	}
	overtaken, err := readSource(golden)
	latest := s.checkpoints[len(s.checkpoints)-1].id
	if err != nil || overtaken.end != latest || overtaken.start != latest.Offset || len(overtaken.checkpoints) != 1 || overtaken.segments != nil {
		t.Errorf("with checkpoint %v beyond the log: got %+v, %v", latest, overtaken, err)
	}
}

// TestImportOfStaticQuorum imports a log that Apache Kafka wrote with kraft.version 0.
func TestImportOfStaticQuorum(t *testing.T) {
	golden := apacheDir(t, "3.9.2-old")
	meta := &nodedir.MetaProperties{Version: 1, ClusterID: oldCluster, NodeID: 1, DirectoryID: directoryID(1)}
	if err := nodedir.WriteMeta(golden, meta); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(golden, nodedir.MetadataDir, nodedir.QuorumStateFile),
		[]byte(`{"clusterId":"","leaderId":1,"leaderEpoch":2,"votedId":-1,"appliedOffset":0,"currentVoters":[{"voterId":1}],"data_version":0}`))
	i := importer(t, 1, golden)
	if _, err := i.Plan(); err == nil || !strings.Contains(err.Error(), "kraft.version 0") {
		t.Errorf("without voters: %v", err)
	}
	i.StaticVoters = []config.Voter{{ID: 1, Endpoint: config.Endpoint{Host: "localhost", Port: 9093}},
		{ID: 2, Endpoint: config.Endpoint{Host: "localhost", Port: 9094}}}
	if _, err := i.Plan(); err == nil || !strings.Contains(err.Error(), "[1]") {
		t.Errorf("with other voters: %v", err)
	}
	i.StaticVoters = i.StaticVoters[:1]
	if _, err := i.Run(); err != nil {
		t.Fatal(err)
	}
	m := openMetadata(t, i.MetadataLogDir)
	state, err := m.StateAt(EndOfLog)
	if err != nil || state.KRaftVersion != 1 || state.Voters == nil || state.Voters.Voters[0].VoterDirectoryID != directoryID(1) {
		t.Errorf("%+v, %v", state, err)
	}
	if got := dumped(t, m, DumpText, 343, EndOfLog); !strings.Contains(got, "epoch: 1002 isControl: true") {
		t.Errorf("the log ends with\n%s", got)
	}
	var imported, original bytes.Buffer
	if err := openMetadata(t, golden).Dump(&original, DumpText, 0, 343); err != nil {
		t.Fatal(err)
	}
	if err := m.Dump(&imported, DumpText, 0, 343); err != nil || imported.String() != original.String() {
		t.Errorf("the imported log differs from the original: %v", err)
	}
	i.Controllers = []nodedir.Voter{{ID: 1, DirectoryID: directoryID(5), Host: "h", Port: 1, Listener: "C"}}
	i.LogDirs, i.MetadataLogDir = []string{t.TempDir()}, t.TempDir()
	if _, err := i.Plan(); err == nil || !strings.Contains(err.Error(), "has controller 1 with directory ID") {
		t.Errorf("with another directory ID: %v", err)
	}
}

func featureRecord(name string, level int16) record.Message {
	return record.Message{Record: &record.FeatureLevelRecord{Name: name, FeatureLevel: level}}
}
