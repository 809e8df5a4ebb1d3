// Package historyid gives the history of a metadata log an identity. Controllers that start empty reuse the cluster ID, the offsets and the epochs of the
// controllers before them, so only this ID tells a broker that they have never had its metadata
// (docs/internals/design/0034-manifests-losses-and-histories.md).
//
//kvorum:pure
package historyid

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol"
	"kvorum/protocol/owntag"
)

const (
	// MaxAncestors limits the ancestors of a history, because every Fetch response for the metadata log lists them. A recovery usually adds one.
	MaxAncestors = 64
	// maxBytes limits an encoded History.
	maxBytes = 8 << 10
	// key is the key of the table's only entry.
	key = "id"
)

// History identifies one history of the metadata log. The zero value is a log without an ID.
type History struct {
	ID kafka.UUID `json:"id"`
	// Since is the offset from which the log has had an ID. The ID says nothing about earlier records. A new quorum has only its bootstrap records
	// there, but an upgraded or imported cluster has everything up to the upgrade or the import.
	Since kafka.Offset `json:"since_offset"`
	// Ancestors are the histories that quorum recoveries have replaced with this one, the most recent first.
	Ancestors []kafka.UUID `json:"ancestors,omitempty"`
}

var table = statetable.New[string, History]("history", func(k string) string { return k }, func(k string) (string, error) { return k, nil })

// Resource returns the config resource that stores the history.
func Resource() image.Resource { return table.Resource() }

// Of returns the history of an image.
func Of(im *image.Image) History {
	text, _ := im.ConfigValue(Resource(), key)
	h, _ := decode([]byte(text)) // An invalid entry identifies nothing, so the active controller replaces it.
	return h
}

// Changed reports whether changes include the history.
func Changed(c *image.Changes) bool {
	for change := range c.Configs() {
		if change.Either().Resource == Resource() {
			return true
		}
	}
	return false
}

// Record returns the record that stores h.
func (h History) Record() record.Message { return table.Put(key, h) }

// AddTo returns an image at the same position that has the history h.
func (h History) AddTo(im *image.Image) (*image.Image, error) {
	d := image.NewDelta(im)
	if err := d.Replay(h.Record().Record); err != nil {
		return nil, err
	}
	return d.Apply(im.At()), nil
}

// Replay updates h if the value of a data record changes the history. It lets a reader find the history of a log without building an image.
func (h *History) Replay(value []byte) error {
	if record.KeyOf(value) != record.KeyConfig {
		return nil
	}
	m, err := new(record.Decoder).Decode(value)
	if c, ok := m.Record.(*record.ConfigRecord); err == nil && ok && IsEntry(c) && c.Name == key {
		*h = History{}
		if c.Value != nil {
			*h, _ = decode([]byte(*c.Value)) // An invalid entry has the same meaning as in Of.
		}
	}
	return err
}

// IsEntry reports whether a record belongs to the table.
func IsEntry(c *record.ConfigRecord) bool {
	return image.Resource{Type: image.ResourceType(c.ResourceType), Name: c.ResourceName} == Resource()
}

func decode(text []byte) (h History, err error) {
	if err := jsondoc.Request(maxBytes).Decode(text, &h); err != nil {
		return History{}, err
	}
	if h.ID.IsZero() {
		return History{}, errors.New("the ID is missing")
	}
	return h, nil
}

// lineage returns the ID and the ancestors of h. It is empty if h has no ID.
func (h History) lineage() []kafka.UUID {
	if h.ID.IsZero() {
		return nil
	}
	return append([]kafka.UUID{h.ID}, h.Ancestors...)
}

// Related reports whether two histories are the same, or have a common origin.
func (h History) Related(other History) bool {
	theirs := other.lineage()
	return slices.ContainsFunc(h.lineage(), func(id kafka.UUID) bool { return slices.Contains(theirs, id) })
}

// Successor returns the history of a recovered quorum, whose log begins at the offset start with a copy that has the history h. others are the histories
// of the remaining copies and of the brokers, all of which must follow the new quorum.
func (h History) Successor(id kafka.UUID, start kafka.Offset, others []History) History {
	next := History{ID: id, Since: h.Since}
	if h.ID.IsZero() {
		next.Since = start
	}
	// The histories that nodes still have come first, so that the limit drops only distant ancestors.
	var current, earlier []kafka.UUID
	for _, o := range append([]History{h}, others...) {
		current = append(current, o.ID)
		earlier = append(earlier, o.Ancestors...)
	}
	for _, a := range append(current, earlier...) {
		if !a.IsZero() && len(next.Ancestors) < MaxAncestors && !slices.Contains(next.Ancestors, a) {
			next.Ancestors = append(next.Ancestors, a)
		}
	}
	return next
}

// Copy describes a node's copy of the metadata log.
type Copy struct {
	History History      `json:"history"`
	End     kafka.Offset `json:"end_offset"` // exclusive
}

// String returns the copy as one line of JSON.
func (c Copy) String() string {
	text, _ := json.Marshal(c) // The type has nothing that cannot be encoded.
	return string(text)
}

// ParseCopy parses the result of String. ok is false unless the text describes a copy with an ID.
func ParseCopy(text string) (c Copy, ok bool) {
	if jsondoc.Request(maxBytes).Decode([]byte(text), &c) != nil {
		return Copy{}, false
	}
	return c, !c.History.ID.IsZero()
}

// Admits reports whether a log with the history h may extend or replace the copy.
func (c Copy) Admits(h History) bool {
	switch {
	case slices.Contains(h.lineage(), c.History.ID):
		return true
	case c.History.ID.IsZero():
		return c.End <= h.Since // A longer copy of that log would have the ID.
	}
	// Apache Kafka's controllers drop the entry, so a cluster that returns from them draws another ID, after the end of every copy.
	return len(h.Ancestors) == 0 && c.End <= h.Since
}

// Announce adds the history of an image, if it has one, to a Fetch response for the metadata log.
func Announce(resp *kmsg.FetchResponse, im *image.Image) {
	if text, ok := im.ConfigValue(Resource(), key); ok {
		resp.UnknownTags.Set(owntag.History, []byte(text))
	}
}

// Check returns an error if a Fetch response for the metadata log announces a history that the copy does not admit. A response without a history passes,
// because Apache Kafka and release 0.10.0 announce none.
func (c Copy) Check(resp *kmsg.FetchResponse) error {
	text, announced := protocol.Tagged(&resp.UnknownTags, owntag.History)
	if !announced {
		return nil
	}
	switch h, err := decode(text); {
	case err != nil:
		return fmt.Errorf("their history is invalid: %w", err)
	case c.Admits(h):
		return nil
	case c.History.ID.IsZero():
		return fmt.Errorf("their history %s began at offset %d, but this broker has other metadata up to offset %d", h.ID, h.Since, c.End)
	default:
		return fmt.Errorf("their history %s does not descend from this broker's history %s", h.ID, c.History.ID)
	}
}
