package java

import (
	"math"
	"time"
)

// Millis converts a number of milliseconds without overflow. Scripts pass Long.MAX_VALUE to the Apache Kafka tools to mean forever.
func Millis(ms int64) time.Duration {
	const limit = int64(math.MaxInt64 / time.Millisecond)
	return time.Duration(max(-limit, min(ms, limit))) * time.Millisecond
}
