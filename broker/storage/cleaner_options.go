package storage

import "time"

// CleanerOptions configures the log cleaner. The zero value disables compaction.
type CleanerOptions struct {
	// Threads is log.cleaner.threads, the number of logs that are compacted concurrently. It is 0 if log.cleaner.enable is false.
	Threads int
	// KeyMemory is log.cleaner.dedupe.buffer.size, shared by all threads. The memory is allocated only during a compaction, and only as far as the keys
	// require.
	KeyMemory int64
	// KeyLoad is log.cleaner.io.buffer.load.factor, the maximum load factor of the offset map. 0 selects Apache Kafka's default.
	KeyLoad float64
	// IOMemory is log.cleaner.io.buffer.size, shared by all threads. Half buffers the writes, and reads are throttled in steps of the same size.
	// 0 selects Apache Kafka's default.
	IOMemory int64
	// BytesPerSecond is log.cleaner.io.max.bytes.per.second, which covers the reads and writes of all threads. 0 means no limit.
	BytesPerSecond float64
	// Backoff is log.cleaner.backoff.ms.
	Backoff time.Duration
}

// share returns the offset map memory of one thread.
func (o CleanerOptions) share() int64 { return o.KeyMemory / int64(max(o.Threads, 1)) }

const (
	defaultKeyLoad  = 0.9
	defaultIOMemory = 512 << 10
	// minCleanerBuffer is one page. With a smaller buffer, the overhead of each write would dominate.
	minCleanerBuffer = 4 << 10
)

// load returns the maximum load factor of the offset map. Lookups are slow in a nearly full map and would not terminate in a full one.
func (o CleanerOptions) load() float64 {
	if o.KeyLoad == 0 {
		return defaultKeyLoad
	}
	return min(max(o.KeyLoad, 0.01), 0.99)
}

// buffer returns the size of a thread's write buffer.
func (o CleanerOptions) buffer() int {
	if o.IOMemory == 0 {
		o.IOMemory = defaultIOMemory
	}
	return int(max(o.IOMemory/int64(max(o.Threads, 1))/2, minCleanerBuffer))
}
