package sidecar

import "slices"

// All lists every kind of file, in the order of this table. docs/internals/formats/broker-files.md is generated from it.
// docs/internals/formats/checksums.md covers the loss of the files that Apache Kafka also has.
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

// Each MaxBytes is far above the largest valid file.

// Temporary comes first, because the temporary file of an atomic write can also match the name of its target.
var Temporary = define(File{
	Name: "*.tmp", Place: Anywhere, Owner: "broker/storage", Format: Unchecked, Write: Created,
	Purpose: "Work in progress: an atomic write, the batches that a repair has fetched, records that are being set aside, or a test of the directory.",
	IfLost:  "The work starts again. The broker removes or overwrites what a crash has left.",
	Others:  Ignore,
})

// The files of a partition.
var (
	Manifest = define(File{
		Name: "kvorum-manifest", Place: InPartition, Owner: "broker/storage", Format: EditLog, Write: Appended,
		Purpose: "The state of the log: its segments and their checksums, its start offset with the proofs, its legal gaps and its corrupt ranges. " +
			"It also describes a retained log or a stray.",
		IfLost: "The broker reads the batch headers, and writes a new manifest. If the offsets have a gap, the replica is incomplete, and is fetched again. " +
			"A stray gets the reason `unknown`, and a retained log becomes such a stray.",
		Others: Ignore,
	})
	ProducerHistory = define(File{
		Name: "*.batches", Place: InPartition, Owner: "broker/storage", Format: Checked, Write: Created,
		Purpose: "The last five batches of each producer in a producer snapshot.",
		IfLost:  "The broker reads the batch headers before the snapshot. A retry of an older batch can fail with OUT_OF_ORDER_SEQUENCE_NUMBER.",
		Others:  Ignore,
	})
)

// The files of each log directory.
var (
	Journal = define(File{
		Name: "kvorum-journal", Place: InLogDir, Owner: "broker/storage/logdirs", Format: EditLog, Write: Appended,
		Purpose: "The logs that must exist, how recent their manifests and the checkpoints must be, the topic IDs of the logs that were never flushed, " +
			"and the [values](manifest.md#values) of other components.",
		IfLost: "The checkpoints tell which partitions had records. After a power loss, a log that was never flushed can become a stray. " +
			"The values are lost, and the broker does not serve until a controller responds.",
		Others: Ignore,
	})
	SetAsideRecords = define(File{
		Name: "kvorum-set-aside-*.records", Place: InLogDir, Owner: "broker/storage/setaside", Format: Checked, Write: Replaced,
		Purpose: "Records that a replica has discarded although they may have been committed.",
		IfLost:  "The records are lost, unless another replica has set them aside too. A missing file or a corrupt header is a health finding.",
		Others:  Ignore,
	})
	Incarnation = define(File{
		Name: "kvorum-incarnation", Place: InLogDir, Owner: "broker/lifecycle", Format: Checked, Write: Replaced, MaxBytes: 64 << 10,
		Purpose: "The broker registration under which the directory was written.",
		IfLost:  "The broker registers as a new incarnation, and does not serve until a controller responds.",
		Others:  Ignore,
	})
	WAL = define(File{
		Name: "kvorum-wal", Place: InLogDir, Owner: "broker/storage/wal", Format: Checked, Write: Created,
		Purpose: "The directory of the write-ahead log, for topics with `flush.messages=1`.",
		IfLost:  "After a power loss, this replica can lack acknowledged records. A corrupt frame counts as a loss, and a missing directory goes undetected.",
		Others:  KafkaRefuses,
	})
	CorruptWAL = define(File{
		Name: "kvorum-wal-corrupt-*", Place: InLogDir, Owner: "broker/storage/wal", Format: Checked, Write: Renamed,
		Purpose: "A corrupt file of the write-ahead log that was set aside.",
		IfLost:  "Nothing reads the file.",
		Others:  Ignore,
	})
	ReleaseMark = define(File{
		Name: "kvorum+DO-NOT-REMOVE+data-needs-a-release-after-*", Place: InLogDir, Owner: "broker/storage/logdirs", Format: Empty, Write: Created,
		Purpose: "Stops the releases that would change the logs without their manifests.",
		IfLost:  "The broker creates the marks again at startup. If an earlier release has run by then, its logs are imported again.",
		Others:  Refuse,
	})
	Reserve = define(File{
		Name: "kvorum-reserve", Place: InLogDir, Owner: "internal/diskspace", Format: Unchecked, Write: Created,
		Purpose: "Disk space that the node releases when the disk is full. Each disk has one, in a log directory or with the metadata log.",
		IfLost:  "The node creates the file again at its next start, if enough space is free. Until then, `kvorum.disk.min.free.bytes` is not enforced.",
		Others:  Ignore,
	})
)

// The files that a broker has once, in its metadata.log.dir.
var (
	// The catalog's files are not in a directory of their own, because Apache Kafka fails to start if a log directory contains an unknown directory. The number
	// follows a dot, because a broker takes any name that ends with a dash and a number for a partition.
	RemoteCatalog = define(File{
		Name: "kvorum-remote-catalog.*", Place: InMetadataDir, Owner: "broker/remote/catalog", Format: Checked, Write: Replaced,
		Purpose: "A checkpoint of one partition of `__remote_log_metadata`.",
		IfLost:  "The broker reads that partition from offset 0.",
		Others:  Ignore,
	})
	Restored = define(File{
		Name: "kvorum-restored", Place: InMetadataDir, Owner: "broker/remote/restore", Format: Unchecked, Write: Replaced,
		Purpose: "The node was restored from a backup, or must not start because that restore is incomplete.",
		IfLost: "A corrupt file stops the startup. Without the file, the node can start with a part of an incomplete restore. " +
			"A complete one also shows in the metadata and the remote segment catalog.",
		Others: Ignore,
	})
)
