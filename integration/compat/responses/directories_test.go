//go:build processes

package responses

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/batch"
)

// TestDirectories moves replicas between two log directories (KIP-113). It covers rejected requests, a preferred directory for a partition that does
// not exist yet, a move that completes, and a move that is canceled while in progress.
func TestDirectories(t *testing.T) {
	scenario{
		properties:  map[string]string{"replica.fetch.max.bytes": "65536"}, // makes a move take many fetches
		directories: 2, run: (*recorder).directories, golden: "testdata/apache-4.3.1-directories.txt",
	}.compare(t)
}

func (a *recorder) directories() {
	first, second := a.dirs[0], a.dirs[1]
	a.step("AlterReplicaLogDirs of what comes later", only(1, 2), moves(to(second, "early", 0), to(second, "early", 1)))
	a.request(2, moves(to(first, "moved", 0, 1)))
	created, err := a.send(7, createSmall("early", "moved", strings.Repeat("l", 249)))
	if err != nil {
		a.Fatal(err)
	}
	var names []string
	for _, t := range created.(*kmsg.CreateTopicsResponse).Topics {
		if t.ErrorCode != 0 {
			a.Fatalf("%+v", t)
		}
		names = append(names, t.Topic)
		a.ids()[t.Topic] = t.TopicID
	}
	a.until("the topics", 12, metadataOf(names...), func(r kmsg.Response) bool {
		return !slices.ContainsFunc(r.(*kmsg.MetadataResponse).Topics, func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode != 0 })
	})
	a.until("the logs", 4, logDirs("early"),
		func(r kmsg.Response) bool {
			return len(replicaLocations(r, "early", 0)) == 1 && len(replicaLocations(r, "early", 1)) == 1
		})
	a.step("DescribeLogDirs after the topics were made", only(4), logDirs("early"))

	for range 20 { // 2 MB, which both implementations store in the same batches
		if _, err := a.send(8, a.produceTo(-1, "moved", 0, records(false, batch.None, strings.Repeat("x", 100_000)))()); err != nil {
			a.Fatal(err)
		}
	}
	a.moveAndWait("moved", 0, first)
	a.step("AlterReplicaLogDirs that is refused", only(1, 2), moves(
		to("/nowhere", "moved", 0), to(second, "moved", 9), to(second, "unknown", 0), to(second, strings.Repeat("l", 249), 0), to("", "moved", 1),
	))
	a.step("AlterReplicaLogDirs of a long name, wherever it is", only(2), moves(to(first, strings.Repeat("l", 249), 0)))
	a.step("AlterReplicaLogDirs to where it is", only(1, 2), moves(to(first, "moved", 0)))
	a.step("AlterReplicaLogDirs", only(2), moves(to(second, "moved", 0)))
	a.moveAndWait("moved", 0, second)
	a.step("DescribeLogDirs after a move", versionRange(1, 5), logDirs("moved"))
	a.note("the records after a move", a.fetched("moved", 20))

	a.throttle("1")
	a.step("AlterReplicaLogDirs with a throttle", only(2), moves(to(first, "moved", 0)))
	a.until("a future replica", 4, logDirs("moved"), func(r kmsg.Response) bool { return len(replicaLocations(r, "moved", 0)) == 2 })
	a.note("the move that is throttled", replicaLocations(a.request(4, logDirs("moved")), "moved", 0))
	a.step("AlterReplicaLogDirs once more", only(2), moves(to(first, "moved", 0)))
	a.note("the move that was asked for twice", replicaLocations(a.request(4, logDirs("moved")), "moved", 0))
	a.step("AlterReplicaLogDirs that gives a move up", only(2), moves(to(second, "moved", 0)))
	a.until("the future replica to be removed", 4, logDirs("moved"), func(r kmsg.Response) bool { return len(replicaLocations(r, "moved", 0)) == 1 })
	a.step("DescribeLogDirs after a move was given up", only(4), logDirs("moved"))
	a.throttle("9223372036854775807")
	a.step("AlterReplicaLogDirs after all", only(2), moves(to(first, "moved", 0)))
	a.moveAndWait("moved", 0, first)
	a.step("DescribeLogDirs at the end", only(4), logDirs("moved"))
	a.note("the records at the end", a.fetched("moved", 20))
}

// fetched fetches each single-record batch and returns a line with the batch's checksum for each.
func (a *recorder) fetched(topic string, batches int64) (sums []string) {
	a.Helper()
	for offset := range batches {
		r := a.request(12, a.fetchOf(topic, 0, offset, func(r *kmsg.FetchRequest) { r.MaxBytes = 1 })).(*kmsg.FetchResponse)
		p := r.Topics[0].Partitions[0]
		sums = append(sums, fmt.Sprintf("%02d: error %d, %d bytes, %x", offset, p.ErrorCode, len(p.RecordBatches),
			sha256.Sum256(p.RecordBatches)))
	}
	return sums
}

// moveAndWait requests a move of the replica to dir, and waits until the replica is in that directory only.
func (a *recorder) moveAndWait(topic string, partition int32, dir string) {
	a.Helper()
	a.request(2, moves(to(dir, topic, partition)))
	want := []string{fmt.Sprintf("%q: there", dir)}
	a.until("replica in "+dir, 4, logDirs(topic), func(r kmsg.Response) bool { return slices.Equal(replicaLocations(r, topic, partition), want) })
}

// replicaLocations returns the log directories of a partition's current replica and future replica.
func replicaLocations(r kmsg.Response, topic string, partition int32) (at []string) {
	for _, dir := range r.(*kmsg.DescribeLogDirsResponse).Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				if t.Topic != topic || p.Partition != partition {
					continue
				}
				kind := "there"
				if p.IsFuture {
					kind = "on its way"
				}
				at = append(at, fmt.Sprintf("%q: %s", dir.Dir, kind))
			}
		}
	}
	slices.Sort(at)
	return at
}

func to(dir, topic string, partitions ...int32) kmsg.AlterReplicaLogDirsRequestDir {
	return kmsg.AlterReplicaLogDirsRequestDir{Dir: dir,
		Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: topic, Partitions: partitions}}}
}

func moves(dirs ...kmsg.AlterReplicaLogDirsRequestDir) func() kmsg.Request {
	return func() kmsg.Request {
		return &kmsg.AlterReplicaLogDirsRequest{Dirs: dirs}
	}
}

func logDirs(topic string) func() kmsg.Request {
	return func() kmsg.Request {
		return &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: topic, Partitions: []int32{0, 1}}}}
	}
}

func createSmall(names ...string) kmsg.Request {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 30_000
	for _, name := range names {
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = name, 2, 1
		req.Topics = append(req.Topics, t)
	}
	return req
}

// throttle limits the total rate of moves between log directories, in bytes per second.
func (a *recorder) throttle(rate string) {
	a.Helper()
	resp := a.request(1, func() kmsg.Request {
		return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: 4, ResourceName: "1",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "replica.alter.log.dirs.io.max.bytes.per.second", Value: &rate}},
		}}}
	})
	if r := resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0]; r.ErrorCode != 0 {
		a.Fatalf("set the throttle: %+v", r)
	}
	a.until("the throttle", 4, func() kmsg.Request {
		return &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
			ResourceType: 4, ResourceName: "1", ConfigNames: []string{"replica.alter.log.dirs.io.max.bytes.per.second"},
		}}}
	}, func(r kmsg.Response) bool {
		all := r.(*kmsg.DescribeConfigsResponse).Resources[0].Configs
		return len(all) == 1 && all[0].Value != nil && *all[0].Value == rate
	})
}
