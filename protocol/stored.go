package protocol

import (
	"encoding/binary"
	"fmt"
)

// Stored describes a type of record value that Kafka brokers write to their internal topics and that kmsg decodes. The first two bytes of a value are
// its version.
type Stored struct {
	name     string
	flexible int16 // the first version with tagged fields
	shape    shape
}

// The value types, following the schemas of Apache Kafka 4.4.0.
var (
	StoredTransaction = storedAs("TransactionLogValue", 1, "8241?<c<4>T>88T{8;8;2;2;}")
	StoredOffset      = storedAs("OffsetCommitValue", 4, "84c8T{u;}")
	StoredGroup       = storedAs("GroupMetadataValue", 4, "c4?c?c8<c?ccc44ddT>T")
)

func storedAs(name string, flexible int16, text string) *Stored {
	s, _ := parseShape(text)
	return &Stored{name, flexible, s}
}

// Read decodes a value whose version is between 0 and maxVersion.
func (s *Stored) Read(value []byte, maxVersion int16, into interface{ ReadFrom([]byte) error }) error {
	if len(value) < 2 {
		return fmt.Errorf("value of %d bytes is too short to have a version", len(value))
	}
	version := int16(binary.BigEndian.Uint16(value))
	if version < 0 || version > maxVersion {
		return fmt.Errorf("unsupported value version %d, expected 0 to %d", version, maxVersion)
	}
	// A corrupt value may declare four billion tagged fields, and kmsg would spend 30 seconds iterating over them.
	if version >= s.flexible {
		if _, err := check(s.shape, 0, value[2:]); err != nil {
			return fmt.Errorf("corrupt %s: %w", s.name, err)
		}
	}
	return into.ReadFrom(value)
}
