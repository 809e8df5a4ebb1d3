// Package snapshot writes, reads, retains and serves the .checkpoint files of the metadata log. The files are byte-compatible with Apache Kafka's.
//
// A snapshot replaces the log up to an offset. A node periodically writes a snapshot of its metadata image, so that the earlier log can be trimmed.
// At startup a node loads the latest snapshot and replays the log after it, and a node that is too far behind fetches a snapshot. This package
// handles the files: their format, the directory, retention and corruption. The component that replays the log decides when to write a snapshot.
//
// A file is a sequence of record batches. Their offsets start at 0 within the file, and their leader epoch is the epoch in the snapshot ID:
//
//	control batch   SnapshotHeader and, with kraft.version 1, KRaftVersion
//	                and any known KRaftVoters
//	data batches    the records that make up the image
//	control batch   SnapshotFooter
//
// A snapshot is durable before it appears under its final name. It is written as NAME.part, fsynced and renamed, and then the directory is fsynced.
package snapshot
