package logdirs

import (
	"kvorum/broker/internal/loop"
	"kvorum/broker/storage"
)

// Tuning contains the Options that can change at run time.
type Tuning struct {
	RecoveryThreads      int
	ProducerExpirationMs int64
	Cleaner              storage.CleanerOptions
}

// Tune applies new settings. A running compaction finishes with its original settings, except for the I/O throttle. Tune is safe for concurrent use.
func (d *Dirs) Tune(t Tuning) {
	was := d.tuning.Swap(&t)
	if was.ProducerExpirationMs != t.ProducerExpirationMs {
		for _, e := range d.listAll(nil) { // openLog applies the setting to a log that is being opened.
			if l := e.log.Load(); l != nil {
				l.Producers().SetExpiration(t.ProducerExpirationMs)
			}
		}
	}
	loop.Wake(d.Cleaner.tuned)
}
