package storage

import "kvorum/broker/remote/core"

// Outline returns the part of Layout that a remote read needs: the offsets, the leader epochs, and the base offset of the first segment, which is the
// only one that it lists. Unlike Layout, it does not wait for appends and reads no file. The result is consistent unless the log is truncated during the
// call.
func (l *Log) Outline() core.Log {
	// Each offset is read before the ones that bound it from above. The epochs are read after the end and before the start, so that they cover both.
	outline := core.Log{Segments: []core.LocalSegment{{Base: l.FirstSegmentBase()}}, LastStable: l.LastStable(), End: l.LogEnd()}
	l.epochLock.Lock()
	defer l.epochLock.Unlock()
	outline.Epochs, outline.Start = l.epochs.All(), l.LogStart()
	return outline
}
