package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/protocol/owntag"
)

// ErrCorrupt is returned for a file that is not a complete, valid snapshot.
var ErrCorrupt = errors.New("snapshot is corrupt")

// Header is the contents of a snapshot's first batch.
type Header struct {
	// LastContainedLogTimestampMs is the timestamp of the last log batch that the snapshot covers. Time-based retention uses it.
	LastContainedLogTimestampMs int64
	// EndOffset is the offset in the snapshot ID, or 0 if it is not recorded. It reveals a file that has the contents of another snapshot.
	EndOffset kafka.Offset
	// KRaftVersion is nil in a static quorum (kraft.version 0).
	KRaftVersion *record.KRaftVersion
	// Voters is the voter set at the end of the snapshot, or nil if it is unknown. It requires a KRaftVersion of at least 1 (RecordsSnapshotWriter).
	Voters *record.KRaftVoters
}

// controls encodes the header as the records of the first batch.
func (h Header) controls() ([]batch.ControlRecord, error) {
	if h.Voters != nil && (h.KRaftVersion == nil || h.KRaftVersion.KRaftVersion < 1) {
		return nil, errors.New("write snapshot header: a voter set requires kraft.version 1")
	}
	header := &record.SnapshotHeader{LastContainedLogTimestamp: h.LastContainedLogTimestampMs}
	if h.EndOffset > 0 {
		header.UnknownTags = []record.TaggedField{{Tag: owntag.SnapshotEndOffset, Data: binary.BigEndian.AppendUint64(nil, uint64(h.EndOffset))}}
	}
	list := []record.Control{header}
	if h.KRaftVersion != nil && h.KRaftVersion.KRaftVersion > 0 {
		list = append(list, h.KRaftVersion)
	}
	if h.Voters != nil {
		list = append(list, h.Voters)
	}
	return record.EncodeControls(list...)
}

// decodeControls decodes the records of a control batch. A decoding error means that the snapshot is corrupt.
func decodeControls(v batch.View) ([]record.Control, error) {
	list, err := record.DecodeControls(v)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return list, nil
}

// parseHeader parses the first batch.
func parseHeader(v batch.View) (h Header, err error) {
	if !v.Control() {
		return h, fmt.Errorf("%w: the first batch is not a control batch", ErrCorrupt)
	}
	list, err := decodeControls(v)
	if err != nil {
		return h, err
	}
	for i, c := range list {
		if _, first := c.(*record.SnapshotHeader); first != (i == 0) {
			return h, fmt.Errorf("%w: the first batch has unexpected %s as record %d", ErrCorrupt, c.RecordName(), i)
		}
		switch c := c.(type) {
		case *record.SnapshotHeader:
			h.LastContainedLogTimestampMs = c.LastContainedLogTimestamp
			for _, field := range c.UnknownTags {
				if field.Tag == owntag.SnapshotEndOffset && len(field.Data) == 8 {
					h.EndOffset = kafka.Offset(binary.BigEndian.Uint64(field.Data))
				}
			}
		case *record.KRaftVersion:
			h.KRaftVersion = c
		case *record.KRaftVoters:
			h.Voters = c
		default:
			return h, fmt.Errorf("%w: unexpected %s in the first batch", ErrCorrupt, c.RecordName())
		}
	}
	return h, nil
}

// checkFooter validates the last batch.
func checkFooter(v batch.View) error {
	list, err := decodeControls(v)
	if err != nil {
		return err
	}
	if _, ok := list[0].(*record.SnapshotFooter); len(list) != 1 || !ok {
		return fmt.Errorf("%w: found %s at offset %d, expected only a footer", ErrCorrupt, list[0].RecordName(), v.BaseOffset())
	}
	return nil
}
