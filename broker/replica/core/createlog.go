package core

import "kvorum/internal/planted"

// MayCreateLog reports whether an empty log may be created for a replica that has none. This is not allowed while no live quorum has confirmed the image.
// The image may be stale, and its ISR may rely on records that were in the missing log (docs/internals/design/0008-serving-without-quorum.md).
func MayCreateLog(unconfirmed bool) bool {
	return !unconfirmed || planted.Is(planted.CreateUnconfirmed)
}
