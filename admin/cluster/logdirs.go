package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// LogDir describes one log directory of a broker. If Error is set and Dir is empty, the broker did not report its directories.
type LogDir struct {
	Broker int32  `json:"broker"`
	Dir    string `json:"dir"`
	Error  string `json:"error,omitempty"`
	// TotalBytes and UsableBytes describe the disk. They are -1 if unknown.
	TotalBytes  int64         `json:"total_bytes"`
	UsableBytes int64         `json:"usable_bytes"`
	Bytes       int64         `json:"bytes"` // total size of all partitions
	Partitions  int           `json:"partitions"`
	Topics      []LogDirTopic `json:"topics"`
	// Cordoned reports whether cordoned.log.dirs keeps new replicas out of the directory.
	Cordoned bool `json:"cordoned,omitempty"`
	// StrayLogs and StrayBytes describe the partition directories that the broker keeps but does not serve. They are not part of Partitions and Bytes.
	StrayLogs  int   `json:"stray_logs,omitempty"`
	StrayBytes int64 `json:"stray_bytes,omitempty"`
}

// LogDirTopic is a topic's disk usage in one directory.
type LogDirTopic struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	Bytes      int64  `json:"bytes"`
	// Moving counts the partitions that are being moved into this directory from another one.
	Moving int `json:"moving,omitempty"`
	// Lag is the largest offset lag among the partitions.
	Lag int64 `json:"lag"`
}

// LogDirs describes the log directories of the wanted brokers, or of all registered brokers if wanted is empty. A broker that does not respond
// appears in the result with its error.
func LogDirs(ctx context.Context, c connection.Cluster, wanted []int32) ([]LogDir, error) {
	brokers, err := Registered(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, id := range wanted {
		if !slices.ContainsFunc(brokers, func(b BrokerInfo) bool { return b.ID == id }) {
			return nil, noBroker(id)
		}
	}
	if len(wanted) > 0 {
		brokers = slices.DeleteFunc(brokers, func(b BrokerInfo) bool { return !slices.Contains(wanted, b.ID) })
	}
	found := make([][]LogDir, len(brokers))
	conn.EachBroker(brokers, func(i int, b *BrokerInfo) {
		dirs, err := logDirsOf(ctx, conn.Of(c), b)
		if err != nil {
			dirs = []LogDir{{Broker: b.ID, Error: conn.Reason(err), TotalBytes: -1, UsableBytes: -1, Topics: []LogDirTopic{}}}
		}
		found[i] = dirs
	})
	return slices.Concat(found...), nil
}

// errNoResponse is the error for a broker that is down or hung.
var errNoResponse = errors.New("the broker is not responding")

func logDirsOf(ctx context.Context, c *conn.Cluster, b *BrokerInfo) ([]LogDir, error) {
	node := conn.NewNode(b.Address(), c.Access.ConnectOptions()...)
	defer node.Close()
	if probeOn(ctx, node, b); !b.Answers() {
		return nil, errNoResponse
	}
	resp, err := conn.SendTo[*kmsg.DescribeLogDirsResponse](ctx, node, c.Access.Timeout, kmsg.NewPtrDescribeLogDirsRequest())
	if err == nil {
		err = errcode.Code(resp.ErrorCode).Err()
	}
	if err != nil {
		return nil, err
	}
	dirs := []LogDir{}
	for i := range resp.Dirs {
		dirs = append(dirs, logDirOf(b.ID, &resp.Dirs[i]))
	}
	slices.SortFunc(dirs, func(a, b LogDir) int { return strings.Compare(a.Dir, b.Dir) })
	if err := countStrays(ctx, c, b, dirs); err != nil {
		return nil, fmt.Errorf("list stray logs: %w", err)
	}
	return dirs, nil
}

// countStrays adds the stray logs of a broker to its directories. Apache Kafka and earlier releases do not report any.
func countStrays(ctx context.Context, c *conn.Cluster, b *BrokerInfo, dirs []LogDir) error {
	strays, err := conn.SetAsideOn(ctx, c, b.Address(), protocol.ListStrays)
	if err != nil && !errors.Is(err, conn.ErrSetAsideUnsupported) {
		return err
	}
	for _, a := range strays {
		if i := slices.IndexFunc(dirs, func(d LogDir) bool { return filepath.Clean(d.Dir) == filepath.Dir(a.Path) }); i >= 0 {
			dirs[i].StrayLogs++
			dirs[i].StrayBytes += a.Bytes
		}
	}
	return nil
}

func logDirOf(broker int32, d *kmsg.DescribeLogDirsResponseDir) LogDir {
	dir := LogDir{Broker: broker, Dir: d.Dir, TotalBytes: d.TotalBytes, UsableBytes: d.UsableBytes, Topics: make([]LogDirTopic, 0, len(d.Topics)),
		Cordoned: d.IsCordoned}
	if err := errcode.Code(d.ErrorCode).Err(); err != nil {
		dir.Error = err.Error()
	}
	for _, topic := range d.Topics {
		t := LogDirTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			t.Partitions++
			t.Bytes += p.Size
			t.Lag = max(t.Lag, p.OffsetLag)
			if p.IsFuture {
				t.Moving++
			}
		}
		dir.Bytes += t.Bytes
		dir.Partitions += t.Partitions
		dir.Topics = append(dir.Topics, t)
	}
	slices.SortFunc(dir.Topics, func(a, b LogDirTopic) int { return cmp.Compare(a.Topic, b.Topic) })
	return dir
}
