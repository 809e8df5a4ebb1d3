package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"kvorum/admin/metadata"
	"kvorum/admin/restore"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/metadatalog/image"
)

// TestRestoreReportsChangedResources checks that a resource is reported as the same only while it matches the backup.
func TestRestoreReportsChangedResources(t *testing.T) {
	t.Parallel()
	m, err := metadata.Open("../../metadatalog/image/testdata/golden/4.3.1-main/00000000000000000267-0000000001.checkpoint")
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close() // opened read-only
	backup, err := m.StateAt(metadata.EndOfLog)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := (&metadata.Backup{ClusterID: clitest.ClusterID}).Write(dir, backup); err != nil {
		t.Fatal(err)
	}
	// The cluster has one topic of the backup, with the same partitions and configs but another replication factor.
	var topic kvorumtest.Topic
	for was := range backup.Image.TopicsByName("") {
		if !strings.HasPrefix(was.Name, "_") {
			topic = kvorumtest.Topic{Name: was.Name, Partitions: was.PartitionCount(), Replicas: len(was.Partition(0).Replicas)%2 + 1}
			if configs := backup.Image.Config(image.Resource{Type: image.ResourceTopic, Name: was.Name}); configs != nil {
				topic.Configs = configs.Values()
			}
			break
		}
	}
	brokers := kvorumtest.StartCluster(t, 2, kvorumtest.Topics(topic)).Bootstrap
	expect := func(kind, name string, want restore.State) {
		t.Helper()
		r := kvorum(t, "quorum", "restore", dir, "--only", kind, "-o", "json", "-b", brokers)
		var items []restore.Result
		if err := json.Unmarshal([]byte(r.stdout), &items); err != nil {
			t.Fatalf("%v: %+v", err, r)
		}
		if !slices.ContainsFunc(items, func(i restore.Result) bool { return i.Name == name && i.State == want }) {
			t.Errorf("%s %s is not reported as %s: %+v", kind, name, want, items)
		}
	}
	expect("topics", topic.Name, restore.RestoredDifferent)
	expect("users", "carol", restore.RestoredNow)
	expect("users", "carol", restore.RestoredSame)
	done(t, "user", "password", "carol", "--generate", "-b", brokers)
	expect("users", "carol", restore.RestoredDifferent)
}
