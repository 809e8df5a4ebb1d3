package storage

// inherit takes over the guards of the log that this one replaces: coordinators are being
// asked for batches that are appended with them.
func (l *Log) inherit(old *Log) {
	old.producing.Lock()
	defer old.producing.Unlock()
	l.producing.Lock()
	defer l.producing.Unlock()
	l.producers.Inherit(old.producers)
	l.producers.RestoreBatches(old.producers.Entries()) // The copy lacks batches that were compacted or deleted.
}
