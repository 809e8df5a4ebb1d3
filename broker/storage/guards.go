package storage

// inherit takes over the verification guards of the log that l replaces. Verification requests may be in flight for batches that will be appended
// with those guards.
func (l *Log) inherit(old *Log) {
	old.producing.Lock()
	defer old.producing.Unlock()
	l.producing.Lock()
	defer l.producing.Unlock()
	l.producers.Inherit(old.producers)
	l.producers.RestoreBatches(old.producers.Entries()) // The copy lacks batches that were compacted or deleted.
}
