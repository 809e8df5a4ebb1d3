package sidecar

// Key names a value in the journal of a log directory (docs/internals/formats/manifest.md#values).
type Key string

// The keys. Each has one owner.
const (
	PurgedTopics        Key = "purged-topics"
	SetAsideAges        Key = "set-aside-ages"
	SetAsideCopies      Key = "set-aside-copies"
	ISRJournal          Key = "isr"
	ProducerIDs         Key = "producer-ids"
	DeletedTieredTopics Key = "remote-deleted-topics"
	MetadataMark        Key = "metadata-mark"
	ScrubState          Key = "scrub"
)

// Row returns the key of one row of a Table.
func (k Key) Row(name string) Key { return k + "/" + Key(name) }

// Value is a JSON document that its owner keeps in the journal of one log directory. A damaged journal loses the value, and never yields an earlier one.
type Value interface {
	// Load decodes the value, and changes nothing if there is none. It does no I/O.
	Load(into any) error
	// Store atomically and durably replaces the value. After an error, either value may be durable. Calls must not overlap.
	Store(content any) error
}

// Rows is like Value for a large set of JSON documents, which change one at a time.
type Rows interface {
	// Rows returns the documents in no particular order. It does no I/O.
	Rows() []string
	// SetRows durably sets documents, and removes those that are empty. After an error, any of the changes may be durable. Calls must not overlap.
	SetRows(byName map[string]string) error
}

// Table is like Rows for documents that belong to no particular log directory, and whose owner does not track the changes.
type Table interface {
	// Rows returns the documents in no particular order, and whether a damaged journal may have lost any. It does no I/O.
	Rows() (rows []string, lost bool)
	// StoreRows durably replaces the documents, and writes only those that have changed. After an error, any of them may be durable. Calls must not overlap.
	StoreRows(byName map[string]string) error
}
