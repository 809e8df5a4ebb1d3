package reader

import (
	"cmp"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/remote/object"
	"kvorum/internal/testkit/testtier"
)

func TestSteadyConsumerDownloadsEachChunkOnce(t *testing.T) {
	t.Parallel()
	testtier.Sequential(t)
	sealed := object.Options{Compress: true, KeyID: "test", Keys: testKeys()}
	checkDownloads(t, map[string]steadyLoad{
		"10 partitions":            {consumers: 1, partitions: 10, chunks: 24, rate: 8},
		"100 partitions":           {consumers: 1, partitions: 100, chunks: 6, rate: 32},
		"1000 partitions":          {consumers: 1, partitions: 1000, chunks: 2, rate: 32},
		"fast":                     {consumers: 1, partitions: 100, chunks: 6},
		"slow":                     {consumers: 1, partitions: 100, chunks: 6, rate: 0.3},
		"rotating":                 {consumers: 1, partitions: 100, chunks: 6, rate: 32, style: rotating, maxBytes: 8 * partitionBytes},
		"small responses":          {consumers: 1, partitions: 100, chunks: 4, rate: 8, maxBytes: partitionBytes},
		"share group":              {consumers: 1, partitions: 100, chunks: 24, rate: 32, acquireBytes: partitionBytes / 2},
		"large batches":            {consumers: 1, partitions: 300, chunks: 6, rate: 32, recordBytes: partitionBytes - 200},
		"batches above the limit":  {consumers: 1, partitions: 100, chunks: 6, rate: 32, recordBytes: scaledChunk * 2 / 3},
		"compressed and encrypted": {consumers: 1, partitions: 100, chunks: 4, rate: 32, options: sealed},
		"10 rotating":              {consumers: 1, partitions: 10, chunks: 24, rate: 8, style: rotating},
		"1000 rotating":            {consumers: 1, partitions: 1000, chunks: 2, rate: 32, style: rotating},
		"fixed order":              {consumers: 1, partitions: 100, chunks: 6, rate: 32, style: fixed},
		"10 buffering":             {consumers: 1, partitions: 10, chunks: 24, rate: 8, style: buffering},
	})
}

func TestSteadyConsumersDownloadEachChunkOnce(t *testing.T) {
	t.Parallel()
	checkDownloads(t, map[string]steadyLoad{
		"3 consumers":       {consumers: 3, partitions: 100, chunks: 6, rate: 32},
		"3 slow consumers":  {consumers: 3, partitions: 100, chunks: 6, rate: 4},
		"10 consumers":      {consumers: 10, partitions: 10, chunks: 6, rate: 3},
		"10 slow consumers": {consumers: 10, partitions: 10, chunks: 12, rate: 0.3},
		"40 consumers":      {consumers: 40, partitions: 1, chunks: 6, rate: 0.32},
	})
}

// steadyLoad describes consumers that read all their partitions at a constant rate.
type steadyLoad struct {
	consumers, partitions, chunks int
	style                         style
	rate                          float64
	maxBytes, recordBytes         int
	acquireBytes                  int
	options                       object.Options
}

func checkDownloads(t *testing.T, loads map[string]steadyLoad) {
	for name, c := range loads {
		bubble(t, name, func(t *testing.T) {
			h := startHistory(t, c.chunks, cmp.Or(c.recordBytes, smallRecordBytes), c.options)
			var running sync.WaitGroup
			for i := range c.consumers {
				consumer := h.newClient(i*c.partitions, c.partitions, c.style, c.rate)
				consumer.maxBytes, consumer.acquireBytes = cmp.Or(c.maxBytes, responseBytes), c.acquireBytes
				running.Go(func() { consumer.readAll() })
			}
			running.Wait()
			if ratio := h.ratio(c.consumers * c.partitions); ratio > 1.1 {
				t.Errorf("each chunk was downloaded %.2f times", ratio)
			}
		})
	}
}

// A finished chunk gives its place to the partition that has waited longest, so
// a partition waits about as long as the consumer needs for one chunk of each partition.
func TestNoPartitionStarves(t *testing.T) {
	t.Parallel()
	for _, s := range []style{servedLast, rotating, fixed} {
		synctest.Test(t, func(t *testing.T) {
			const chunks = 10
			c := startHistory(t, chunks, smallRecordBytes, object.Options{}).newClient(0, 100, s, 32)
			if took := c.readAll(); c.longestWait > took/chunks*3/2 {
				t.Errorf("style %d: a partition waited for %v of %v", s, c.longestWait, took)
			}
		})
	}
}

// Read-ahead covers seven chunks in each round trip. It resumes once the chunks of other consumers have been unused for abandonTime.
func TestOtherConsumersDoNotDelayAColdRead(t *testing.T) {
	t.Parallel()
	const chunks = 64
	for name, c := range map[string]struct {
		consumers, partitions int
		pause, limit          time.Duration
	}{
		"none":             {limit: 14 * roundTrip},
		"one has paused":   {consumers: 1, partitions: 100, limit: 56 * roundTrip},
		"four have paused": {consumers: 4, partitions: 100, limit: 56 * roundTrip},
		"many have paused": {consumers: 200, partitions: 1, limit: 56 * roundTrip},
		"many have left":   {consumers: 200, partitions: 1, pause: abandonTime, limit: 24 * roundTrip},
	} {
		bubble(t, name, func(t *testing.T) {
			h := startHistory(t, chunks, smallRecordBytes, object.Options{})
			var running sync.WaitGroup
			for i := range c.consumers {
				running.Go(h.newClient(1+i*c.partitions, c.partitions, servedLast, 0).poll)
			}
			running.Wait()
			time.Sleep(time.Second + c.pause)
			if took := h.newClient(0, 1, servedLast, 0).readAll(); took > c.limit {
				t.Errorf("the read took %v, want at most %v", took, c.limit)
			}
			time.Sleep(unusedTime*2 + maintenanceInterval)
			h.wantEmptyCache()
		})
	}
}

// The consumer pauses each partition after its first records, and never resumes it.
func TestPausedPartitionsDoNotBlockOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startHistory(t, 4, smallRecordBytes, object.Options{}).newClient(0, 300, servedLast, 0)
		began := time.Now()
		for left := len(c.positions); left > 0 && time.Since(began) < time.Minute; {
			for _, p := range c.fetch() {
				p.busyUntil, left = began.Add(time.Hour), left-1
			}
		}
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("the first records of all partitions took %v", took)
		}
	})
}

func TestRevokedPartitionsLoseTheirChunks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startHistory(t, 64, smallRecordBytes, object.Options{})
		c := h.newClient(0, 46, servedLast, 0)
		c.poll()
		time.Sleep(time.Second)
		c.assign(100, 20)
		// With one download at a time, each chunk would take a round trip.
		if took := c.readAll(); took > 20*64*roundTrip*2/3 {
			t.Errorf("the read took %v", took)
		}
	})
}

func (h *history) wantEmptyCache() {
	c := h.reader.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.usedBytes() != 0 || c.reservedBytes != 0 || len(c.entries)+len(c.ending) > 0 {
		h.t.Errorf("the cache retains %d bytes and %d entries, and reserves %d bytes", c.usedBytes(), len(c.entries), c.reservedBytes)
	}
}
