package admin_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/admin/advice"
	"kvorum/admin/storage"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
)

const testCluster = "3u7K0ZQ2S1qxk0m1v8aJWw"

func testFormat(t *testing.T) *storage.Format {
	dir := t.TempDir()
	return &storage.Format{
		ClusterID: testCluster, NodeID: 1, Controller: true,
		LogDirs: []string{filepath.Join(dir, "a"), filepath.Join(dir, "b")}, MetadataLogDir: filepath.Join(dir, "a"),
		Voters:    []nodedir.Voter{{ID: 1, Host: "127.0.0.1", Port: 9093, Listener: "CONTROLLER", DirectoryID: kafka.UUID{1, 2}}},
		Bootstrap: []record.Message{{Record: &record.FeatureLevelRecord{Name: "metadata.version", FeatureLevel: 30}}, {Record: &record.NoOpRecord{}}},
	}
}

func TestFormatWritesIdentity(t *testing.T) {
	f := testFormat(t)
	plan, err := f.Plan()
	if err != nil || len(plan) != 2 {
		t.Fatalf("Plan() = %v, %v", plan, err)
	}
	if _, err := os.Stat(f.MetadataLogDir); err == nil {
		t.Fatal("Plan created the directory")
	}
	if _, err := f.Run(); err != nil {
		t.Fatal(err)
	}
	meta, err := nodedir.ReadMeta(f.MetadataLogDir)
	if err != nil || meta.DirectoryID != f.Voters[0].DirectoryID || meta.NodeID != 1 {
		t.Fatalf("meta.properties = %+v, %v", meta, err)
	}
	other, err := nodedir.ReadMeta(f.LogDirs[1])
	if err != nil || other.DirectoryID == meta.DirectoryID {
		t.Fatalf("meta.properties of the second directory = %+v, %v", other, err)
	}
	id, err := nodedir.ReadIdentity(filepath.Join(f.MetadataLogDir, nodedir.MetadataDir))
	if err != nil {
		t.Fatal(err)
	}
	records, err := id.BootstrapRecords()
	if err != nil {
		t.Fatal(err)
	}
	if len(records) != 2 || records[0].Record.(*record.FeatureLevelRecord).FeatureLevel != 30 || records[1].Record.RecordName() != "NoOpRecord" {
		t.Errorf("bootstrap records read back as %v", records)
	}
	if _, err := f.Run(); !advises(err, advice.KeepFormatted) {
		t.Errorf("second Run = %v, want an already-formatted error", err)
	}
	f.IgnoreFormatted = true
	if results, err := f.Run(); err != nil || results[0].Formatted {
		t.Errorf("Run with IgnoreFormatted = %v, %v", results, err)
	}
}

// TestFormatRejectsAliasedDirectory checks that an aliased directory is formatted only once, so that the controller keeps its directory ID.
func TestFormatRejectsAliasedDirectory(t *testing.T) {
	f := testFormat(t)
	mustMkdir(f.MetadataLogDir)
	if err := os.Symlink(f.MetadataLogDir, f.LogDirs[1]); err != nil {
		t.Fatal(err)
	}
	if _, err := f.Run(); err == nil || !strings.Contains(err.Error(), f.LogDirs[1]+" is an alias") {
		t.Errorf("Run() = %v, want an error that names the alias", err)
	}
	if meta, err := nodedir.ReadMeta(f.MetadataLogDir); err != nil || meta.DirectoryID != f.Voters[0].DirectoryID {
		t.Errorf("meta.properties = %+v, %v", meta, err)
	}
}

// TestConcurrentFormat checks that exactly one of two concurrent formats succeeds.
func TestConcurrentFormat(t *testing.T) {
	f := testFormat(t)
	errs := make(chan error, 2)
	for range cap(errs) {
		go func() {
			_, err := f.Run()
			errs <- err
		}()
	}
	if first, second := <-errs, <-errs; (first == nil) == (second == nil) {
		t.Errorf("got %v and %v, want exactly one error", first, second)
	}
	if _, err := nodedir.ReadIdentity(filepath.Join(f.MetadataLogDir, nodedir.MetadataDir)); err != nil {
		t.Error(err)
	}
}

func advises(err error, step advice.Step) bool {
	var advising advice.Advising
	return errors.As(err, &advising) && advising.Advice().Step == step
}

// TestFormatToJoin checks that a joining controller is formatted without voters or bootstrap records.
func TestFormatToJoin(t *testing.T) {
	f := testFormat(t)
	f.Joins, f.Voters, f.Bootstrap = true, nil, nil
	if _, err := f.Run(); err != nil {
		t.Fatal(err)
	}
	id, err := nodedir.ReadIdentity(filepath.Join(f.MetadataLogDir, nodedir.MetadataDir))
	if err != nil || !id.Joins || id.Instance == 0 || len(id.Bootstrap) != 0 {
		t.Errorf("got identity %+v, %v", id, err)
	}
}

func TestFormatErrors(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*storage.Format)
		want   string
	}{
		"invalid cluster ID": {func(f *storage.Format) { f.ClusterID = "x\n" }, "control character"},
		"two controllers":    {func(f *storage.Format) { f.Voters = append(f.Voters, f.Voters[0]) }, "1, 3 or 5"},
		"not in the quorum":  {func(f *storage.Format) { f.NodeID = 9 }, "node.id 9"},
		"no log dirs":        {func(f *storage.Format) { f.MetadataLogDir = "" }, "log.dirs"},
		"existing metadata log": {func(f *storage.Format) {
			mustMkdir(filepath.Join(f.MetadataLogDir, nodedir.MetadataDir, "kvorum-store"))
		}, "earlier metadata log"},
		"existing metadata log of a broker": {func(f *storage.Format) {
			f.Controller = false
			mustMkdir(filepath.Join(f.MetadataLogDir, nodedir.MetadataDir, nodedir.StoreDir))
		}, "earlier metadata log"},
		"another cluster": {func(f *storage.Format) {
			mustMkdir(f.MetadataLogDir)
			if err := nodedir.WriteMeta(f.MetadataLogDir, &nodedir.MetaProperties{Version: 1, ClusterID: "other", NodeID: 1}); err != nil {
				panic(err)
			}
		}, "cluster other"},
	} {
		t.Run(name, func(t *testing.T) {
			f := testFormat(t)
			test.change(f)
			if _, err := f.Run(); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("Run() = %v, want an error with %q", err, test.want)
			}
			if name != "another cluster" {
				if _, err := nodedir.ReadMeta(f.MetadataLogDir); err == nil {
					t.Error("a failed format left a formatted directory")
				}
			}
		})
	}
}

func mustMkdir(dir string) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		panic(err)
	}
}
