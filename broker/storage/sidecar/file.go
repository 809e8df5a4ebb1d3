// Package sidecar defines the files that kvorum adds to Apache Kafka's directory layout, and reads and writes them.
//
// docs/internals/formats/broker-files.md states how each file is written, and what happens if it is missing, is corrupt, or meets another program. A test
// keeps that page complete. The owner of a file decides when to write it and what it means.
package sidecar

import (
	"strings"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
)

// File is one kind of file.
type File struct {
	// Name is the file's name. If a directory can have several such files, one asterisk stands for the part that differs.
	Name string
	// InMetadataDir is true if a broker has the file once, in its metadata.log.dir.
	InMetadataDir bool
}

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
