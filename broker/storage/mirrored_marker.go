package storage

import (
	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
)

// mirroredMarker is the name of an empty file in a log that may have the producer IDs of another cluster. If the metadata is lost, it is the only sign that
// the topic needs a producer reset when it is adopted.
const mirroredMarker = "kvorum-mirrored"

// markMirrored creates the marker when a log with records enters a leader epoch, if it needs one. A topic becomes a mirror topic only with a new epoch.
// The marker is durable after the next Flush. l.appending must be held.
func (l *Log) markMirrored(epoch kafka.LeaderEpoch) error {
	if l.options.EverMirrored == nil || epoch == l.markerCheckedIn {
		return nil
	}
	if l.options.EverMirrored() {
		if err := l.createMirroredMarker(); err != nil {
			return err
		}
	}
	l.markerCheckedIn = epoch
	return nil
}

func (l *Log) createMirroredMarker() error {
	if _, err := l.fs().Stat(l.at(mirroredMarker)); err == nil {
		return nil
	}
	if err := l.persistTopicID(); err != nil {
		return err
	}
	l.newFiles = true
	return logfile.Write(l.fs(), l.at(mirroredMarker), nil)
}
