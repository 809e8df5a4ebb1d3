package kafka

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
)

// UUID is Kafka's 128-bit ID. Its text form is 22 characters of unpadded URL-safe base64 (org.apache.kafka.common.Uuid), never the dashed form.
type UUID [16]byte

// TopicID identifies a topic for its lifetime. A topic that is deleted and recreated gets a new ID.
type TopicID = UUID

// DirectoryID identifies one log directory of a broker, or the metadata
// directory of a controller (KIP-858, KIP-853).
type DirectoryID = UUID

// reservedBelow bounds the IDs that Kafka reserves: the most significant half is 0 and the least significant half is below 100 (Uuid.RESERVED).
const reservedBelow = 100

// MetadataTopic is the name under which the metadata log is fetched; its only
// partition is 0 (Topic.CLUSTER_METADATA_TOPIC_NAME).
const MetadataTopic = "__cluster_metadata"

// FetchApplied is the value of the tagged field owntag.RegularFetch if the broker has applied everything before the fetch offset.
const FetchApplied = 1

var (
	// ZeroUUID means no ID. As a directory ID it means MIGRATING (DirectoryId.MIGRATING): the replica's directory is not yet known.
	ZeroUUID UUID
	// MetadataTopicID is the topic ID of MetadataTopic.
	MetadataTopicID = reservedUUID(1)
	// DirectoryMigrating, DirectoryUnassigned and DirectoryLost are the reserved directory IDs (DirectoryId).
	DirectoryMigrating  = ZeroUUID
	DirectoryUnassigned = reservedUUID(1)
	DirectoryLost       = reservedUUID(2)
)

func reservedUUID(low uint64) (u UUID) {
	binary.BigEndian.PutUint64(u[8:], low)
	return u
}

// String returns the 22-character text form.
func (u UUID) String() string { return base64.RawURLEncoding.EncodeToString(u[:]) }

// MarshalText makes JSON output use the 22-character form.
func (u UUID) MarshalText() ([]byte, error) { return []byte(u.String()), nil }

// UnmarshalText parses the form that MarshalText writes.
func (u *UUID) UnmarshalText(text []byte) error {
	parsed, err := ParseUUID(string(text))
	if err != nil {
		return err
	}
	*u = parsed
	return nil
}

// IsZero reports whether u is ZeroUUID.
func (u UUID) IsZero() bool { return u == ZeroUUID }

// Reserved reports whether u is one of the 100 IDs that Kafka never allocates. A broker registration that uses one as a directory ID is rejected.
func (u UUID) Reserved() bool {
	return binary.BigEndian.Uint64(u[:8]) == 0 && binary.BigEndian.Uint64(u[8:]) < reservedBelow
}

// Compare orders IDs by their bytes.
func (u UUID) Compare(v UUID) int {
	for i := range u {
		if u[i] != v[i] {
			return int(u[i]) - int(v[i])
		}
	}
	return 0
}

// ParseUUID parses the 22-character text form. Like Apache Kafka, it accepts padding.
func ParseUUID(s string) (UUID, error) {
	for len(s) > 0 && s[len(s)-1] == '=' {
		s = s[:len(s)-1]
	}
	var u UUID
	b, err := base64.RawURLEncoding.DecodeString(s)
	if err != nil {
		return u, fmt.Errorf("ID %q is not URL-safe base64: %w", s, err)
	}
	if len(b) != len(u) {
		return u, fmt.Errorf("ID %q has %d bytes instead of 16", s, len(b))
	}
	copy(u[:], b)
	return u, nil
}

// RandomUUID generates an ID from the bytes of random. The ID is not reserved, and its text form does not start with '-', so it can be passed as a
// command-line argument (Uuid.randomUuid).
func RandomUUID(random io.Reader) (UUID, error) {
	for {
		var u UUID
		if _, err := io.ReadFull(random, u[:]); err != nil {
			return u, fmt.Errorf("generate a random ID: %w", err)
		}
		u[6] = u[6]&0x0f | 0x40 // version 4
		u[8] = u[8]&0x3f | 0x80 // IETF variant
		if !u.Reserved() && u.String()[0] != '-' {
			return u, nil
		}
	}
}
