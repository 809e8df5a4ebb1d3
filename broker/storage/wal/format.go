package wal

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"iter"
	"strings"

	"kvorum/internal/kafka"
)

// Entry is one append to a segment.
type Entry struct {
	// Log is the name of the partition directory.
	Log     string
	TopicID kafka.TopicID
	// Segment is the base offset of the segment, and Position is where Data starts in its file.
	Segment  kafka.Offset
	Position int64
	Data     []byte
}

// recordKind is the first byte of a record in a frame.
type recordKind byte

const (
	appendRecord  recordKind = 1
	releaseRecord recordKind = 2 // cancels the earlier append records of a log
)

// record is a decoded record. A release record has only Log.
type record struct {
	kind recordKind
	Entry
}

// appendFieldsSize is the size of the topic ID, the segment, the position and the data length of an append record.
const appendFieldsSize = 16 + 8 + 8 + 4

func encodeHead(dst []byte, kind recordKind, log string) []byte {
	return append(append(dst, byte(kind), byte(len(log))), log...) // A file name has at most 255 bytes.
}

func encodeAppend(dst []byte, e *Entry) []byte {
	dst = append(encodeHead(dst, appendRecord, e.Log), e.TopicID[:]...)
	dst = binary.BigEndian.AppendUint64(dst, uint64(e.Segment))
	dst = binary.BigEndian.AppendUint64(dst, uint64(e.Position))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(e.Data)))
	return append(dst, e.Data...)
}

// decodeRecord decodes the first record of b, which must not be empty. The record's data aliases b.
func decodeRecord(b []byte) (r record, rest []byte, ok bool) {
	if len(b) < 2 || len(b) < 2+int(b[1]) {
		return record{}, nil, false
	}
	r.kind, r.Log, b = recordKind(b[0]), string(b[2:2+int(b[1])]), b[2+int(b[1]):]
	switch {
	case strings.ContainsAny(r.Log, "/\\\x00") || strings.Trim(r.Log, ".") == "": // Replay must not leave the log directory.
		return record{}, nil, false
	case r.kind == releaseRecord:
		return r, b, true
	case r.kind != appendRecord || len(b) < appendFieldsSize:
		return record{}, nil, false
	}
	copy(r.TopicID[:], b)
	r.Segment, r.Position = kafka.Offset(binary.BigEndian.Uint64(b[16:])), int64(binary.BigEndian.Uint64(b[24:]))
	size, b := int64(binary.BigEndian.Uint32(b[32:])), b[appendFieldsSize:]
	if r.Segment < 0 || r.Position < 0 || size > int64(len(b)) {
		return record{}, nil, false
	}
	r.Data = b[:size]
	return r, b[size:], true
}

// salt starts every frame of one file. It is random, so neither the frames from an earlier use of the file nor the content of a client's records can be
// mistaken for a frame.
type salt [8]byte

// frameHeaderSize is the size of the salt, the checksum, the commit number and the length of the records.
const frameHeaderSize = 8 + 4 + 8 + 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sealFrame fills in the header at the start of b, which the records of one commit follow.
func sealFrame(b []byte, s salt, number Commit) {
	copy(b, s[:])
	binary.BigEndian.PutUint64(b[12:], uint64(number))
	binary.BigEndian.PutUint32(b[20:], uint32(len(b)-frameHeaderSize))
	binary.BigEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
}

// frame is an intact frame of a file.
type frame struct {
	position int
	number   Commit
	records  []byte
}

// frames yields every intact frame of a file, including the frames that follow a corrupt one.
func frames(file []byte, s salt) iter.Seq[frame] {
	return func(yield func(frame) bool) {
		for at := 0; ; {
			skip := bytes.Index(file[at:], s[:])
			if skip < 0 || len(file)-at-skip < frameHeaderSize {
				return
			}
			at += skip
			b := file[at:]
			size := frameHeaderSize + int64(binary.BigEndian.Uint32(b[20:]))
			if size > int64(len(b)) || crc32.Checksum(b[12:size], castagnoli) != binary.BigEndian.Uint32(b[8:]) {
				at += len(s)
				continue
			}
			if !yield(frame{at, Commit(binary.BigEndian.Uint64(b[12:])), b[frameHeaderSize:size]}) {
				return
			}
			at += int(size)
		}
	}
}

// fileID identifies one use of a WAL file. Files are written in the order of their sequence numbers.
type fileID struct {
	sequence uint64
	salt     salt
}

const (
	// fileSuffix ends the names of all versions, so that Replay can reject a format that it does not know.
	fileSuffix    = ".wal"
	versionSuffix = ".v1" + fileSuffix
)

func (id fileID) name() string {
	return fmt.Sprintf("%020d-%x%s", id.sequence, id.salt[:], versionSuffix)
}

func parseFileName(name string) (id fileID, ok bool) {
	var s []byte
	if _, err := fmt.Sscanf(strings.TrimSuffix(name, versionSuffix), "%d-%x", &id.sequence, &s); err != nil {
		return fileID{}, false
	}
	copy(id.salt[:], s)
	return id, id.name() == name
}
