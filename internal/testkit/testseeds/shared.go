package testseeds

import (
	"crypto/sha256"
	"math/rand/v2"
	"os"
	"sync"
	"time"
)

// Shared replaces the top-level functions of math/rand/v2 in tests that draw from several goroutines. It is safe for concurrent use, and its sequence
// depends only on KVORUM_SEED. A test on one goroutine creates its own generator instead, so that other tests do not affect its draws.
var Shared = rand.New(&lockedSource{source: rand.NewChaCha8(sha256.Sum256([]byte(os.Getenv("KVORUM_SEED"))))})

// Duration draws a duration in [0, limit) from Shared.
func Duration(limit time.Duration) time.Duration { return time.Duration(Shared.Int64N(int64(limit))) }

type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

// Uint64 implements rand.Source.
func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
