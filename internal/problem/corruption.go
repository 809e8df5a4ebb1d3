package problem

// The conditions that concern corrupt records (docs/operate/corruption.md).
const (
	// LogCorrupt is a replica with corrupt records that has not been repaired yet.
	LogCorrupt Kind = "log-corrupt"
	// RecordsUnrecoverable is a range of offsets of which no replica has an intact copy.
	RecordsUnrecoverable Kind = "records-unrecoverable"
	// CorruptionRepaired is a broker that has recently repaired corrupt records.
	CorruptionRepaired Kind = "corruption-repaired"
	// DiskUnreliable is a log directory in which corruption has been found repeatedly.
	DiskUnreliable Kind = "disk-unreliable"
)
