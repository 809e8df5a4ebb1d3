//go:build linux

package workload

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// BulkTopic is a compacted topic with one partition and about BulkBytes of live data. On a disk that is 97% full, neither its largest segment nor a second
// copy of the partition fits.
const BulkTopic, BulkBytes = "bulk", bulkKeys * bulkValueBytes

const (
	bulkKeys, bulkValueBytes = 1400, 50_000
	// bulkTombstones and bulkLag let a follower miss a purge within one long round.
	bulkTombstones, bulkLag = 5 * time.Second, 20 * time.Second
)

// BulkPurgeTime is the time in which a replica of BulkTopic usually purges a new tombstone. That takes two compactions, of which each waits for a roll.
const BulkPurgeTime = 3*bulkLag + bulkTombstones

func (s Spec) bulk() bool { return s.Name == BulkTopic }

// bulkConfigs restores the default segment sizes, so that compaction merges the partition into one segment if it can.
func bulkConfigs() map[string]*string {
	return map[string]*string{
		"segment.bytes": new(fmt.Sprint(1 << 30)), "segment.index.bytes": new(fmt.Sprint(10 << 20)),
		"delete.retention.ms": new(fmt.Sprint(bulkTombstones.Milliseconds())), "max.compaction.lag.ms": new(fmt.Sprint(bulkLag.Milliseconds())),
	}
}

// nextBulkRecord writes the keys in turn. The values are random, so that no codec makes them smaller.
func (t *Topic) nextBulkRecord(r *rand.Rand) (key string, value []byte) {
	key = fmt.Sprint("k", t.bulkRecords.Add(1)%bulkKeys)
	if r.IntN(50) == 0 {
		return key, nil
	}
	value = make([]byte, bulkValueBytes)
	_, _ = rand.NewChaCha8([32]byte{byte(r.Uint32()), byte(r.Uint32()), byte(r.Uint32())}).Read(value) // It never fails.
	return key, value
}
