package problem

// The conditions that concern the integrity of a node's metadata log.
const (
	// MetadataLogCorrupt is a node with a corrupt file in its metadata log that it has not repaired yet.
	MetadataLogCorrupt Kind = "metadata-log-corrupt"
	// MetadataLogRepaired is a node that has replaced its corrupt metadata log, and retains the corrupt files.
	MetadataLogRepaired Kind = "metadata-log-repaired"
	// ForeignHistory is a broker whose metadata has another history than the controllers', as the active controller reports it.
	ForeignHistory Kind = "foreign-history"
)
