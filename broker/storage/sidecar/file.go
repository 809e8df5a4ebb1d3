// Package sidecar defines the files that kvorum adds to Apache Kafka's directory layout, and reads and writes them.
//
// The table in table.go has one entry for each kind of file. It states who owns the file, how the file is written, and what happens if the file is missing,
// is corrupt, or meets another program. The owner decides when to write the file and what it means. This package supplies the name, the size limit and
// the atomic write.
package sidecar

import (
	"strings"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
)

// File is one kind of file.
type File struct {
	// Name is the file's name. If a directory can have several such files, one asterisk stands for the part that differs.
	Name  string
	Place Place
	// Owner is the only package that writes the file.
	Owner   string
	Purpose string
	Format  Format
	Write   Write
	// MaxBytes limits how much of the file Dir.Read returns, and with that the memory that a corrupt file can use.
	MaxBytes int64
	// IfLost states what happens if the file is missing or corrupt.
	IfLost string
	Others Others
}

// Place is the kind of directory that contains a file.
type Place string

// The places. A broker's metadata directory is its first log directory by default.
const (
	Anywhere      Place = "Any directory"
	InPartition   Place = "Partition directory"
	InLogDir      Place = "Log directory"
	InMetadataDir Place = "Metadata log directory"
)

// Format is the encoding of a file, and how corruption is detected.
type Format string

// The formats.
const (
	// EditLog is the format of package editlog.
	EditLog Format = "Checksummed edits"
	Empty   Format = "Empty"
	// Checked is a format of the owner's that includes checksums, and Unchecked is one without.
	Checked   Format = "Own format with checksums"
	Unchecked Format = "No checksum"
)

// Write is how a file changes.
type Write string

// The ways to write a file.
const (
	Created  Write = "Created"
	Renamed  Write = "Renamed"
	Replaced Write = "Replaced atomically"
	Appended Write = "Appended to, and replaced atomically"
)

// Others is what Apache Kafka and the releases that predate a file do with it.
type Others string

const (
	// Ignore applies to files that stay true, that are harmless when they are stale, or that an import discards.
	Ignore Others = "Ignore it"
	// Refuse applies to the files whose purpose is to stop earlier releases. Apache Kafka ignores them.
	Refuse Others = "Earlier releases fail to start"
	// KafkaRefuses applies to a subdirectory of a log directory. Earlier releases ignore it.
	KafkaRefuses Others = "Apache Kafka fails to start"
)

// With returns the name of the file that has the given text in place of the asterisk.
func (f *File) With(text string) string { return strings.Replace(f.Name, "*", text, 1) }

// At returns the name of the file that has an offset in place of the asterisk.
func (f *File) At(offset kafka.Offset) string { return f.With(logfile.Name(offset, "")) }

// Cut reports whether a name is one of this kind, and returns the text in place of the asterisk.
func (f *File) Cut(name string) (text string, ok bool) {
	prefix, suffix, varies := strings.Cut(f.Name, "*")
	if !varies {
		return "", name == f.Name
	}
	if text, ok = strings.CutPrefix(name, prefix); !ok {
		return "", false
	}
	return strings.CutSuffix(text, suffix)
}

// Matches reports whether a name is one of this kind.
func (f *File) Matches(name string) bool {
	_, ok := f.Cut(name)
	return ok
}
