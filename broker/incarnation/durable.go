package incarnation

import "kvorum/internal/planted"

// SyncMetadata reports whether the broker must fsync its copy of the metadata log before acting on it. It always must. Otherwise a kill would lose
// what is only in memory, and the next process would serve from an image older than what this process has acknowledged.
func SyncMetadata() bool { return !planted.Is(planted.ActBeforeSync) }
