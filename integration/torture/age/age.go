// Package age makes a cluster grow old within minutes, and checks that its background tasks complete.
//
// Properties scales the configs, and Environment scales the constants of a binary with the planted build tag (see internal/aging). Timeouts and failure
// detection keep their real lengths. Tasks follows the counters of internal/periodic through the metrics of the nodes.
//
// The tests fail for a new time- or size-based config, timer or long duration until it is scaled, or listed with a reason in testdata.
package age

import (
	"strconv"
	"strings"
	"time"

	"kvorum/config"
	"kvorum/internal/aging"
)

// Day and Week are the lengths of a day and a week in an aged cluster.
const (
	Day  = aging.CompressedDay
	Week = aging.CompressedWeek
)

// Scaled returns the length of d in an aged cluster. It is monotone and never exceeds 90 seconds.
func Scaled(d time.Duration) time.Duration { return aging.Compress(d) }

// Features lists the optional features that a cluster uses. Hooks means that the binary has the planted build tag.
type Features struct{ Tiered, Flushed, Balancer, Mirror, Hooks bool }

// Environment returns the variables that make a binary with the planted build tag compress its constants. Other binaries ignore them.
func Environment() []string { return []string{"KVORUM_AGED=1"} }

// scaledDefaults lists the configs that are set to their scaled default values.
var scaledDefaults = strings.Fields(`
	metadata.log.max.snapshot.interval.ms metadata.max.retention.ms leader.imbalance.check.interval.seconds unclean.leader.election.interval.ms
	log.retention.check.interval.ms log.initial.task.delay.ms log.segment.delete.delay.ms log.cleaner.backoff.ms log.cleaner.delete.retention.ms
	log.flush.offset.checkpoint.interval.ms log.flush.start.offset.checkpoint.interval.ms
	producer.id.expiration.ms producer.id.expiration.check.interval.ms
	transactional.id.expiration.ms transaction.remove.expired.transaction.cleanup.interval.ms
	offsets.retention.minutes offsets.retention.check.interval.ms
	share.coordinator.cold.partition.snapshot.interval.ms share.coordinator.state.topic.prune.interval.ms
	delegation.token.expiry.time.ms delegation.token.max.lifetime.ms
	kvorum.topic.restore.window.ms kvorum.balancer.interval.ms`)

// Properties returns the configs that every node of an aged cluster needs. They do not enable any feature.
func Properties(f Features) map[string]string {
	const minSegmentBytes, internalPartitions = "1048576", "3"
	p := map[string]string{
		// A light load does not fill the smallest valid segment, so segments roll by time or when their indexes are full. Internal topics inherit both.
		"log.roll.ms":              millis(Week / 4),
		"log.roll.jitter.ms":       millis(Week / 12),
		"log.retention.ms":         millis(Week),
		"log.segment.bytes":        minSegmentBytes,
		"log.index.interval.bytes": "512",
		"log.index.size.max.bytes": "1024",

		"log.cleaner.dedupe.buffer.size": "2097152",

		"metadata.log.max.record.bytes.between.snapshots": "4096",
		"metadata.max.retention.bytes":                    "65536",

		"offsets.topic.num.partitions":                           internalPartitions,
		"offsets.topic.segment.bytes":                            minSegmentBytes,
		"transaction.state.log.num.partitions":                   internalPartitions,
		"transaction.state.log.segment.bytes":                    minSegmentBytes,
		"share.coordinator.state.topic.num.partitions":           internalPartitions,
		"share.coordinator.state.topic.segment.bytes":            minSegmentBytes,
		"share.coordinator.snapshot.update.records.per.snapshot": "20",
		"group.consumer.regex.refresh.interval.ms":               "10000", // the minimum

		"connections.max.reauth.ms":   millis(Day),
		"kvorum.audit.file.max.bytes": "1048576",

		// These two must exceed durations that are not scaled: the longest request, and a restart.
		"connections.max.idle.ms":        millis(Week),
		"kvorum.balancer.broker.down.ms": millis(Day),
	}
	for _, name := range scaledDefaults {
		p[name] = scaledDefault(name)
	}
	if f.Tiered {
		for _, name := range []string{"remote.log.manager.task.interval.ms", "kvorum.remote.copy.max.age.ms"} {
			p[name] = scaledDefault(name)
		}
		p["kvorum.remote.backup.interval.ms"] = millis(Scaled(time.Hour)) // The scaled default would keep the object store busy.
		p["log.local.retention.ms"] = millis(Scaled(time.Hour))
		p["rlmm.config.remote.log.metadata.topic.num.partitions"] = internalPartitions
		p["rsm.config.chunk.size"] = "65536"
		p["rsm.config.fetch.chunk.cache.prefetch.max.size"] = "65536"
		p["kvorum.remote.storage.cache.bytes"] = "4194304"
	}
	return p
}

// scaledDefault scales the default of a config whose name ends in its unit. It panics for any other name, which is an error in this package's tables.
func scaledDefault(name string) string {
	units := map[string]time.Duration{"ms": time.Millisecond, "seconds": time.Second, "minutes": time.Minute}
	unit := units[name[strings.LastIndexByte(name, '.')+1:]]
	if key, ok := config.Lookup(config.ScopeNode, name); ok && unit > 0 {
		if n, err := strconv.ParseInt(key.Default.Text, 10, 64); err == nil {
			return strconv.FormatInt(int64(max(1, Scaled(time.Duration(n)*unit)/unit)), 10)
		}
	}
	panic("age: the config " + name + " has no default duration")
}

func millis(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }
