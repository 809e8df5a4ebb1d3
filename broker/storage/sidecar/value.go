package sidecar

// Key names a value in the journal of a log directory (docs/internals/formats/manifest.md#values).
type Key string

// The keys. Each has one owner.
const (
	PurgedTopics        Key = "purged-topics"
	SetAsideAges        Key = "set-aside-ages"
	ISRJournal          Key = "isr"
	ProducerIDs         Key = "producer-ids"
	DeletedTieredTopics Key = "remote-deleted-topics"
)

// Value is a JSON document that its owner keeps in the journal of one log directory. A damaged journal loses the value, and never yields an earlier one.
type Value interface {
	// Load decodes the value, and changes nothing if there is none. It does no I/O.
	Load(into any) error
	// Store atomically and durably replaces the value. After an error, either value may be durable. Calls must not overlap.
	Store(content any) error
}
