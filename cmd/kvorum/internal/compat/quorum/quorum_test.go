package quorum

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestQuorumTool checks that the output for three voters and an observer matches MetadataQuorumCommand. A test with a single node cannot cover this.
func TestQuorumTool(t *testing.T) {
	replica := func(id int32, dir byte, end, fetched, caughtUp int64) quorumReplica {
		return quorumReplica{ReplicaID: id, ReplicaDirectoryID: [16]byte{15: dir}, LogEndOffset: end, LastFetchTimestamp: fetched,
			LastCaughtUpTimestamp: caughtUp}
	}
	describe := func(voters, observers []quorumReplica) *kmsg.DescribeQuorumResponse {
		return &kmsg.DescribeQuorumResponse{
			Topics: []kmsg.DescribeQuorumResponseTopic{{Partitions: []kmsg.DescribeQuorumResponseTopicPartition{
				{LeaderID: 2, LeaderEpoch: 7, HighWatermark: 60, CurrentVoters: voters, Observers: observers}}}},
			Nodes: []kmsg.DescribeQuorumResponseNode{{NodeID: 1,
				Listeners: []kmsg.DescribeQuorumResponseNodeListener{{Name: "C", Host: "h", Port: 9093}, {Name: "D", Host: "::1", Port: 9094}}}},
		}
	}
	resp := describe([]quorumReplica{replica(1, 1, 50, 900, 800), replica(2, 2, 61, 1000, 1000), replica(3, 0, 50, -1, -1)},
		[]quorumReplica{replica(11, 0, 40, 990, 700)})
	const head = "ClusterId:              c\nLeaderId:               2\nLeaderEpoch:            7\nHighWatermark:          60\n"
	want := head + "MaxFollowerLag:         11\nMaxFollowerLagTimeMs:   200\n" +
		`CurrentVoters:          [{"id": 1, "directoryId": "AAAAAAAAAAAAAAAAAAAAAQ", "endpoints": ["C://h:9093", "D://[::1]:9094"]}, ` +
		`{"id": 2, "directoryId": "AAAAAAAAAAAAAAAAAAAAAg"}, {"id": 3}]` + "\n" +
		`CurrentObservers:       [{"id": 11}]` + "\n"
	if got := quorumSummary("c", resp); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	never := describe([]quorumReplica{replica(3, 0, 50, -1, -1), replica(2, 2, 61, 1000, 1000)}, nil)
	if got := quorumSummary("c", never); !strings.Contains(got, "MaxFollowerLagTimeMs:   -1\n") {
		t.Error(got)
	}
	tool := quorumTool{humanReadable: true}
	rows, err := tool.replicas(&resp.Topics[0].Partitions[0], time.UnixMilli(1005))
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, row := range rows[1:] {
		lines = append(lines, strings.Join(row, "|"))
	}
	if got, want := strings.Join(lines, "\n"), "2|AAAAAAAAAAAAAAAAAAAAAg|61|0|5 ms ago|5 ms ago|Leader\n"+
		"1|AAAAAAAAAAAAAAAAAAAAAQ|50|11|105 ms ago|205 ms ago|Follower\n"+
		"3|AAAAAAAAAAAAAAAAAAAAAA|50|11|-1|-1|Follower\n11|AAAAAAAAAAAAAAAAAAAAAA|40|21|15 ms ago|305 ms ago|Observer"; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if _, err := tool.replicas(&resp.Topics[0].Partitions[0], time.UnixMilli(999)); err == nil || !strings.Contains(err.Error(), "possible drift") {
		t.Error(err)
	}
}
