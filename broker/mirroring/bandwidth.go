package mirroring

import (
	"sync"
	"time"
)

// minResponseBytes is the smallest size limit of a fetch. The source returns at least one batch regardless.
const minResponseBytes = 16 << 10

// shareOf returns a broker's part of a mirror's bandwidth limit, in proportion to its partitions. 0 means no limit.
func shareOf(bytesPerSecond int64, led, total int) float64 {
	return float64(bytesPerSecond) * float64(led) / float64(total)
}

// bandwidth limits what the fetchers of one mirror receive on this broker. It is safe for concurrent use.
type bandwidth struct {
	mu             sync.Mutex
	bytesPerSecond float64 // 0 means no limit
	// debt is the number of bytes that exceeded the limit at the time updatedAt.
	debt      float64
	updatedAt time.Time
}

func (b *bandwidth) set(bytesPerSecond float64, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.advance(now)
	b.bytesPerSecond = bytesPerSecond
}

func (b *bandwidth) advance(now time.Time) {
	if b.bytesPerSecond == 0 {
		b.debt = 0
	}
	b.debt, b.updatedAt = max(0, b.debt-max(0, now.Sub(b.updatedAt).Seconds())*b.bytesPerSecond), now
}

// spend records received bytes.
func (b *bandwidth) spend(bytes int, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.advance(now)
	b.debt += float64(bytes)
}

// allow returns how long the next fetch must wait, and how many bytes it may request, up to wanted. Small responses keep the rate even.
func (b *bandwidth) allow(wanted int32, now time.Time) (wait time.Duration, bytes int32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.advance(now)
	if b.bytesPerSecond == 0 {
		return 0, wanted
	}
	// A quarter of a second may be outstanding, so that the time of the fetch itself does not lower the rate.
	burst := b.bytesPerSecond / 4
	seconds := min(max(0, b.debt-burst)/b.bytesPerSecond, time.Hour.Seconds())
	return time.Duration(seconds * float64(time.Second)), int32(min(float64(wanted), max(burst, minResponseBytes)))
}
