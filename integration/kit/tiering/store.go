// Package tiering supports the tests of tiered storage. It configures brokers of either implementation for a remote store, drives tiered topics from the
// client's side, and compares the store with the catalog in __remote_log_metadata.
package tiering

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"kvorum/broker/remote/bucket"
	"kvorum/config"
	"kvorum/internal/testkit/testminio"
)

// Prefix is the prefix of all object keys.
const Prefix = "cluster/"

// Store is the remote storage of a cluster.
type Store struct {
	bucket.Store // the test's own access, which no injected fault affects

	// Root is the directory of a directory store.
	Root string
	// URL is the address of the MinIO server of an S3 store.
	URL string
}

// NewDirectory returns an empty directory store.
func NewDirectory(t testing.TB) *Store {
	t.Helper()
	root := filepath.Join(t.TempDir(), "bucket")
	if err := os.Mkdir(root, 0o755); err != nil {
		t.Fatal(err)
	}
	store, err := bucket.OpenDirectory(root)
	if err != nil {
		t.Fatal(err)
	}
	return &Store{Store: store, Root: root}
}

// StartMinIO returns an empty S3 store.
func StartMinIO(t testing.TB) *Store {
	t.Helper()
	url := testminio.Start(t)
	store, err := bucket.OpenS3(bucket.S3Config{S3Store: config.S3Store{
		Bucket: testminio.Bucket, Region: testminio.Region, Endpoint: url, PathStyle: true,
		AccessKeyID: testminio.AccessKeyID, SecretAccessKey: testminio.SecretAccessKey,
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	return &Store{Store: store, URL: url}
}

// EndpointProperty is the config that holds the URL of an S3 store. A test can replace its value with the URL of a proxy.
const EndpointProperty = "rsm.config.storage.s3.endpoint.url"

// Properties returns the configs that make a node use the store, as they are written for Apache Kafka with Aiven's plugin. Each map in more overrides
// the configs before it.
func (s *Store) Properties(more ...map[string]string) map[string]string {
	const backends = "io.aiven.kafka.tieredstorage.storage."
	properties := map[string]string{
		"remote.log.storage.system.enable":      "true",
		"remote.log.storage.manager.class.name": "io.aiven.kafka.tieredstorage.RemoteStorageManager",
		"rsm.config.chunk.size":                 "4194304",
		"rsm.config.key.prefix":                 Prefix,
	}
	if s.Root != "" {
		properties["rsm.config.storage.backend.class"] = backends + "filesystem.FileSystemStorage"
		properties["rsm.config.storage.root"] = s.Root
	} else {
		maps.Copy(properties, map[string]string{
			"rsm.config.storage.backend.class":                backends + "s3.S3Storage",
			"rsm.config.storage.s3.bucket.name":               testminio.Bucket,
			"rsm.config.storage.s3.region":                    testminio.Region,
			"rsm.config.storage.s3.path.style.access.enabled": "true",
			"rsm.config.storage.aws.access.key.id":            testminio.AccessKeyID,
			"rsm.config.storage.aws.secret.access.key":        testminio.SecretAccessKey,
			EndpointProperty:                                  s.URL,
		})
	}
	for _, m := range more {
		maps.Copy(properties, m)
	}
	return properties
}

// Prompt holds the configs that make brokers copy and delete segments within a fraction of a second.
var Prompt = map[string]string{
	"remote.log.manager.task.interval.ms": "200",
	"log.retention.check.interval.ms":     "200",
	"log.initial.task.delay.ms":           "200",
	"log.segment.delete.delay.ms":         "0",
}

// SmallChunks holds the config that divides each segment of a [Topic] into several chunks, whose boundaries fall inside record batches.
var SmallChunks = map[string]string{"rsm.config.chunk.size": "200000"}

// CatalogOn returns the configs of a small __remote_log_metadata topic with a replica on each of the given number of brokers. The topic stays
// writable while one of several brokers is down.
func CatalogOn(brokers int) map[string]string {
	const prefix = "rlmm.config.remote.log.metadata.topic."
	return map[string]string{
		prefix + "num.partitions": "3", prefix + "replication.factor": fmt.Sprint(brokers), prefix + "min.isr": fmt.Sprint(max(1, brokers-1)),
	}
}

// PluginAt returns the configs that Apache Kafka needs in addition to [Store.Properties], given the class path of the plugin.
func PluginAt(classpath string) map[string]string {
	return map[string]string{"remote.log.storage.manager.class.path": classpath, "remote.log.metadata.manager.listener.name": "PLAINTEXT"}
}
