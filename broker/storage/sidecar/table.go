package sidecar

import "slices"

// All lists every kind of file, in the order of this table.
var All []*File

func define(f File) *File {
	All = append(All, &f)
	return &f
}

// Find returns the kind of a file, or nil if the name is not in the table.
func Find(name string) *File {
	if i := slices.IndexFunc(All, func(f *File) bool { return f.Matches(name) }); i >= 0 {
		return All[i]
	}
	return nil
}

// Temporary comes first, because the temporary file of an atomic write can also match the name of its target.
var Temporary = define(File{Name: "*.tmp"})

// The files of a partition.
var (
	Manifest        = define(File{Name: "kvorum-manifest"})
	ProducerHistory = define(File{Name: "*.batches"})
)

// The files of each log directory.
var (
	Journal         = define(File{Name: "kvorum-journal"})
	SetAsideRecords = define(File{Name: "kvorum-set-aside-*.records"})
	Incarnation     = define(File{Name: "kvorum-incarnation"})
	WAL             = define(File{Name: "kvorum-wal"})
	CorruptWAL      = define(File{Name: "kvorum-wal-corrupt-*"})
	ReleaseMark     = define(File{Name: "kvorum+DO-NOT-REMOVE+data-needs-a-release-after-*"})
	Reserve         = define(File{Name: "kvorum-reserve"})
)

// The files that a broker has once.
var (
	// The catalog's files are not in a directory of their own, because Apache Kafka fails to start if a log directory contains an unknown directory. The number
	// follows a dot, because a broker takes any name that ends with a dash and a number for a partition.
	RemoteCatalog = define(File{Name: "kvorum-remote-catalog.*", InMetadataDir: true})
	Restored      = define(File{Name: "kvorum-restored", InMetadataDir: true})
)
