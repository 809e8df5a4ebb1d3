// Package disklimit compares the disk usage that a node reports with its limits, so that health checks, connection errors and restore forecasts agree on
// when a disk is low on space.
package disklimit

import (
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/diskspace"
)

// The configs for a broker's disk limits. Apache Kafka brokers do not have them and are checked against the defaults.
const MinFreeKey, ReserveKey = "kvorum.disk.min.free.bytes", "kvorum.disk.reserve.bytes"

// Defaults returns the default values of MinFreeKey and ReserveKey.
func Defaults() map[string]string {
	values := map[string]string{}
	for _, name := range []string{MinFreeKey, ReserveKey} {
		if key, ok := config.Lookup(config.ScopeNode, name); ok {
			values[name] = key.Default.Text
		}
	}
	return values
}

// Parse returns the limits that config values specify.
func Parse(values map[string]string) diskspace.Limits {
	number := func(name string) int64 {
		n, _ := strconv.ParseInt(values[name], 10, 64) // 0 means no limit
		return n
	}
	return diskspace.Limits{MinFree: number(MinFreeKey), Reserve: number(ReserveKey)}
}

// DescribeFree describes the free space on a disk.
func DescribeFree(d *kmsg.DescribeLogDirsResponseDir) string {
	free := fmt.Sprintf("%s of %s free", diskspace.Size(d.UsableBytes), diskspace.Size(d.TotalBytes))
	if d.UsableBytes == 0 {
		free += " (or out of inodes: see `df -i`)"
	}
	return free
}

// PurgesDeleted reports whether a log directory with known free space has too little of it to retain deleted topics.
func PurgesDeleted(d *kmsg.DescribeLogDirsResponseDir, limits diskspace.Limits) bool {
	return Low(d, limits) || d.UsableBytes < diskspace.PurgeLevel*limits.On(d.TotalBytes).Resume()
}

// Low reports whether a log directory has too little free space to accept writes. It is false if the free space is unknown.
func Low(d *kmsg.DescribeLogDirsResponseDir, limits diskspace.Limits) bool {
	if d.TotalBytes <= 0 || d.UsableBytes < 0 {
		return false
	}
	limits = limits.On(d.TotalBytes)
	return d.UsableBytes < max(limits.Resume()+limits.Reserve, 1)
}
