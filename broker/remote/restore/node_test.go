package restore

import (
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/catalog"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/restore/plan"
	"kvorum/broker/storage/tier"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/protocol/batch"
)

// restore runs the restore of a broker, and verifies that its catalog holds every generated offset. It returns the plan and a digest of the catalog's logs.
func (b *generatedBucket) restore(t *testing.T, n *Node) (*plan.Plan, string) {
	t.Helper()
	result, err := n.Run(t.Context())
	check(t, err)
	files, err := filepath.Glob(filepath.Join(n.Config.MetadataLogDir, kafka.RemoteMetadataTopic+"-*", "*.log"))
	check(t, err)
	digest, segments, memory, end := sha256.New(), 0, int64(0), kafka.Offset(10*b.segments)
	for _, file := range files {
		data, err := os.ReadFile(file)
		check(t, err)
		digest.Write(data)
		for id, c := range foldCatalog(t, data) {
			for range c.Extents(core.Log{Layout: tier.Layout{LastStable: end, End: end, Epochs: []kafka.EpochStart{{}}}}, 0) {
				segments++
			}
			memory += catalog.Overhead(id) + c.MemoryBytes()
		}
	}
	if planned := result.Plan.CatalogBytes(); segments != b.partitions*b.segments || planned != memory && planned != 0 {
		t.Fatalf("the catalog has %d readable segments in %d bytes, want %d in %d", segments, memory, b.partitions*b.segments, planned)
	}
	return result.Plan, string(digest.Sum(nil))
}

func foldCatalog(t *testing.T, log []byte) map[core.Partition]*core.Catalog {
	catalogs := map[core.Partition]*core.Catalog{}
	for v, err := range batch.All(log) {
		for records := v.Records(); err == nil && records.Next(); {
			r, invalid := core.DecodeRecord(records.Record().Value)
			if catalogs[r.Partition] == nil {
				catalogs[r.Partition] = new(core.Catalog)
			}
			err = errors.Join(invalid, catalogs[r.Partition].Apply(r))
		}
		check(t, err)
	}
	return catalogs
}

func TestNodesAndLaterRestoresGetTheSameSegments(t *testing.T) {
	b := newGeneratedBucket(t, 3, 100)
	dry, err := b.node(t, 2, "old", "new").Plan(t.Context())
	check(t, err)
	if _, err := b.node(t, 3, "old", "new").Run(t.Context()); !errors.Is(err, ErrBrokers) {
		t.Errorf("got error %v for a node that is not one of the brokers", err)
	}
	if written, err := b.objects("new").List(t.Context(), ""); len(written) > 0 || err != nil {
		t.Errorf("a dry run or a rejected restore wrote %v: %v", written, err)
	}
	b.reversed = true
	p, first := b.restore(t, b.node(t, 1, "old", "new"))
	if !reflect.DeepEqual(p, dry.Plan) {
		t.Errorf("the plan depends on the node or on the order of the listing:\n%+v\n%+v", p, dry.Plan)
	}
	if _, second := b.restore(t, b.node(t, 2, "old", "new")); second != first {
		t.Error("the replicas of the catalog differ")
	}
	b.backUp(t, "new")
	b.restore(t, b.node(t, 1, "new", "third"))
}

func TestNodeDoesNotStartAfterPlanningFails(t *testing.T) {
	b := newGeneratedBucket(t, 1, 1)
	n := b.node(t, 1, "old", "new")
	brokers := n.Brokers
	n.Brokers = []kafka.BrokerID{7}
	if _, err := n.Run(t.Context()); !errors.Is(err, ErrBrokers) || nodedir.CheckNotRestoring(n.Config.MetadataLogDir) == nil {
		t.Fatalf("got error %v, want a rejection that keeps the node from starting", err)
	}
	n.Brokers = brokers
	copied := filepath.Join(n.Config.MetadataLogDir, "orders-0")
	check(t, os.Mkdir(copied, 0o700))
	if _, err := n.Run(t.Context()); err == nil {
		t.Fatal("the restore accepted a directory with data that it did not write")
	}
	check(t, os.Remove(copied))
	b.restore(t, n)
	check(t, nodedir.CheckNotRestoring(n.Config.MetadataLogDir))
}

func TestPlanOfAnEarlierReleaseIsContinuedAndInherited(t *testing.T) {
	b := newGeneratedBucket(t, 2, 100)
	p, want := b.restore(t, b.node(t, 1, "old", "new"))
	events, warnings := &p.Topics[1], p.Summary().Warnings
	for id := range events.Partitions {
		part := &events.Partitions[id]
		segments, err := loadSegments(t.Context(), b.objects("new"), events.Partition(id), part)
		check(t, err)
		part.Segments, part.SegmentLists, part.CatalogBytes = segments, nil, 0
	}
	p.Target.Cluster = plan.Cluster{ID: "earlier", Prefix: "earlier/"}
	_, err := storePlan(t.Context(), b.objects("earlier"), 1, p)
	check(t, err)
	continued, got := b.restore(t, b.node(t, 2, "old", "earlier"))
	if got != want {
		t.Error("the catalog depends on the form of the plan")
	}
	if now := continued.Summary().Warnings; len(now) != len(warnings)+1 {
		t.Errorf("got the warnings %q, want one about the earlier release in addition to %q", now, warnings)
	}
	b.backUp(t, "earlier")
	b.restore(t, b.node(t, 1, "earlier", "third"))
}

func TestResumedControllerMustWriteTheAgreedMetadata(t *testing.T) {
	n := newGeneratedBucket(t, 1, 1).node(t, 1, "old", "new")
	d, err := inspect(n.Config)
	check(t, err)
	planned, err := n.Plan(t.Context())
	check(t, err)
	agreed, err := n.image(t.Context(), d, planned.Plan)
	check(t, err)
	d.Identity = new(nodedir.Identity)
	check(t, n.agreeOnMetadata(t.Context(), d, agreed))
	d.Plan = "begun"
	if err := n.agreeOnMetadata(t.Context(), d, image.Empty()); !errors.Is(err, errDisagreement) {
		t.Errorf("other metadata: got error %v", err)
	}
	check(t, n.agreeOnMetadata(t.Context(), d, agreed))
}

func TestUnusableSegmentListFailsTheRestore(t *testing.T) {
	b := newGeneratedBucket(t, 1, 10)
	p, _ := b.restore(t, b.node(t, 1, "old", "new"))
	b.backUp(t, "new")
	fails := func(want error) {
		t.Helper()
		for _, n := range []*Node{b.node(t, 2, "old", "new"), b.node(t, 1, "new", "third")} {
			if _, err := n.Run(t.Context()); !errors.Is(err, want) {
				t.Errorf("from %s: got error %v, want %v", n.Source.Prefix, err, want)
			}
		}
	}
	name := format.SegmentListDir + p.Topics[1].Partitions[0].SegmentLists[0]
	check(t, b.objects("new").Put(t.Context(), name, nil, 0))
	fails(backup.ErrCorrupt)
	check(t, b.objects("new").Delete(t.Context(), name))
	fails(bucket.ErrNotFound)
}

func TestBrokerThatCannotLoadTheCatalogIsRejected(t *testing.T) {
	b := newGeneratedBucket(t, 2, 2000)
	n := b.node(t, 1, "old", "new")
	n.Config.Static = map[string]string{config.RemoteCatalogBytesKey: "1048576"}
	_, err := n.Run(t.Context())
	if !errors.Is(err, ErrCatalogLimit) || nodedir.CheckNotRestoring(n.Config.MetadataLogDir) == nil {
		t.Fatalf("got error %v, want a node that does not start", err)
	}
	_, advice, _ := strings.Cut(err.Error(), config.RemoteCatalogBytesKey+"=")
	n.Config.Static[config.RemoteCatalogBytesKey] = strings.Fields(advice)[0]
	n.Source.Progress = func(format string, _ ...any) {
		if !strings.HasPrefix(format, "writing") {
			t.Errorf("the second run is %s", format)
		}
	}
	b.restore(t, n)
}

func TestNewNodeWithTheSourcePrefixIsNotTakenForTheSource(t *testing.T) {
	n := newGeneratedBucket(t, 1, 1).node(t, 1, "old", "old")
	unused := n.BelongsToSource()
	check(t, os.Mkdir(filepath.Join(n.Config.MetadataLogDir, "events-0"), 0o755))
	if used := n.BelongsToSource(); unused || !used {
		t.Errorf("got %t for unused directories and %t for used ones", unused, used)
	}
}

func TestListedNamesDoNotDependOnTheOrder(t *testing.T) {
	var ascending, descending []string
	for i := range 2*maxSkipped + 1 {
		ascending, descending = addName(ascending, strconv.Itoa(i)), addName(descending, strconv.Itoa(2*maxSkipped-i))
	}
	if len(ascending) != maxSkipped || !slices.Equal(ascending, descending) {
		t.Errorf("got %d and %d names, want the same %d", len(ascending), len(descending), maxSkipped)
	}
}

// TestMillionsOfSegments restores a year of hourly segments of 600 partitions.
func TestMillionsOfSegments(t *testing.T) {
	testtier.Soak(t)
	b := newGeneratedBucket(t, 600, 365*24)
	n := b.node(t, 1, "old", "new")
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/total:bytes"}}
	var live uint64
	n.Source.Progress = func(string, ...any) {
		metrics.Read(samples)
		live = max(live, samples[0].Value.Uint64())
	}
	p, _ := b.restore(t, n)
	t.Logf("%d segments: %d MiB of live heap, %d MiB mapped, and a catalog of %d MiB",
		b.partitions*b.segments, live>>20, samples[1].Value.Uint64()>>20, p.CatalogBytes()>>20)
	if live > 200<<20 { // The encoded segments alone have 500 MiB.
		t.Errorf("the live heap reached %d MiB", live>>20)
	}
}
