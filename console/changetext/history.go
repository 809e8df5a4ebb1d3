package changetext

import (
	"cmp"
	"encoding/json"
	"strconv"
	"strings"

	"kvorum/metadatalog/record"
)

// History replays metadata records in log order. A record holds only new values, so History remembers the values that records replace.
type History struct {
	format Formatter
	// scope is the path whose ancestors and descendants are described, or "" for all paths.
	scope string
	// values holds the latest value of each path in scope, by directory and name. It is no larger than the metadata that it mirrors.
	values map[string]map[string]value
	// creating is the topic that the current request has created, if any.
	creating *topicCreation
}

// Record is a metadata record.
type Record interface {
	// Name returns the name of the record's schema, such as TopicRecord.
	Name() string
	// JSON encodes the record. History may call it long after Apply, or never.
	JSON() string
}

// value returns the text at a path, and is nil if the path is absent. It is a function, because most partition records are never shown and so need not
// be encoded.
type value func() string

func valueOf(text *string) value {
	if text == nil {
		return nil
	}
	return func() string { return *text }
}

func (v value) text() *string {
	if v == nil {
		return nil
	}
	return new(v())
}

// topicCreation counts the partition records that follow a topic record.
type topicCreation struct {
	path       string
	partitions int
}

// NewHistory returns a History for the records at, above or below the path scope.
func NewHistory(scope string, format Formatter) *History {
	return &History{format: format, scope: strings.TrimSuffix("/"+strings.Trim(scope, "/"), "/"), values: map[string]map[string]value{}}
}

// Source returns the path whose records Apply needs. It can be wider than the scope: a topic's partition count depends on all of its partitions, and
// deleting a topic deletes its configs without a record for each.
func (h *History) Source() string {
	switch at := locate(h.scope); {
	case at[0] == "topics" && len(at) > 2:
		return "/topics/" + at[1]
	case at[0] == "configs" && (len(at) == 1 || at[1] == "topic"):
		return "/"
	}
	return cmp.Or(h.scope, "/")
}

// Seed sets a value of the metadata tree as it was before the first record.
func (h *History) Seed(path, text string) { h.swap(path, valueOf(&text)) }

// StartRequest marks the boundary between the records of two requests.
func (h *History) StartRequest() { h.creating = nil }

// swap replaces the value at path, and returns the previous one.
func (h *History) swap(path string, after value) (before value) {
	i := strings.LastIndexByte(path, '/')
	dir, name := path[:i], path[i+1:]
	before = h.values[dir][name]
	switch {
	case after == nil:
		delete(h.values[dir], name)
	case h.values[dir] == nil:
		h.values[dir] = map[string]value{name: after}
	default:
		h.values[dir][name] = after
	}
	return before
}

// Entry is the effect of one record.
type Entry struct {
	// Routine is true if the record changes only the leader or ISR of a partition, which controllers do on their own.
	Routine bool

	// text is a function, because most entries are never shown, and because later records add to a topic's partition count.
	text func() string
	// creation is set for a topic record, and for the partition records that belong to it.
	creation *topicCreation
	// startsCreation is true for the topic record itself.
	startsCreation bool
}

// String returns the sentence that describes the record.
func (e Entry) String() string { return e.text() }

// Apply replays the record at path. It must be called for every record of Source, and returns false for those outside the scope.
func (h *History) Apply(path string, r Record) (Entry, bool) {
	inScope := path == h.scope || strings.HasPrefix(path, h.scope+"/") || strings.HasPrefix(h.scope, path+"/")
	topic, isTopic := strings.CutPrefix(path, "/topics/")
	if isTopic = isTopic && !strings.Contains(topic, "/"); isTopic { // Creating or deleting a topic discards the partitions and configs of that name.
		delete(h.values, path)
		delete(h.values, "/configs/topic/"+topic)
	}
	var creation *topicCreation
	if h.creating != nil && strings.HasPrefix(path, h.creating.path+"/") {
		creation = h.creating
	}
	if !inScope {
		if creation != nil {
			creation.partitions++
		}
		return Entry{}, false
	}
	switch r.Name() {
	case "TopicRecord":
		created := &topicCreation{path: path}
		h.creating = created
		return Entry{creation: created, startsCreation: true, text: func() string { return topicSentence(topic, "created", created.partitions) }}, true
	case "PartitionRecord":
		if creation != nil {
			creation.partitions++
		}
		e := h.replace(path, func() string {
			_, data := unwrap(r)
			return data
		})
		e.creation = creation
		return e, true
	}
	kind, data := unwrap(r)
	return h.apply(path, kind, data), true
}

// unwrap returns a record's type, such as TOPIC_RECORD, and the JSON of its fields.
func unwrap(r Record) (kind, data string) {
	envelope := decode(r.JSON(), struct {
		Type string
		Data json.RawMessage
	}{})
	return envelope.Type, string(envelope.Data)
}

// apply handles the records that do not depend on their neighbors.
func (h *History) apply(path, kind, data string) Entry {
	switch kind {
	case "PARTITION_CHANGE_RECORD":
		return h.changePartition(path, data)
	case "REMOVE_TOPIC_RECORD":
		return fixed(topicSentence(locate(path).last(), "deleted", 0))
	case "CONFIG_RECORD":
		return h.set(path, decode(data, struct{ Value *string }{}).Value)
	case "CLIENT_QUOTA_RECORD":
		q := decode(data, struct {
			Value  float64
			Remove bool
		}{})
		if q.Remove {
			return h.set(path, nil)
		}
		return h.set(path, new(strconv.FormatFloat(q.Value, 'f', -1, 64)))
	case "FEATURE_LEVEL_RECORD":
		return h.set(path, new(strconv.Itoa(decode(data, struct{ FeatureLevel int }{}).FeatureLevel)))
	case "ACCESS_CONTROL_ENTRY_RECORD":
		return h.set(path, &data)
	case "USER_SCRAM_CREDENTIAL_RECORD":
		return h.set(path, new(record.Redacted))
	case "REMOVE_ACCESS_CONTROL_ENTRY_RECORD", "REMOVE_USER_SCRAM_CREDENTIAL_RECORD", "UNREGISTER_BROKER_RECORD", "UNREGISTER_CONTROLLER_RECORD":
		return h.set(path, nil)
	case "REGISTER_BROKER_RECORD", "REGISTER_CONTROLLER_RECORD", "DELEGATION_TOKEN_RECORD":
		return fixed(describe(h.format, path, nil, &data))
	case "REMOVE_DELEGATION_TOKEN_RECORD":
		return fixed(tokenChange(nil))
	case "FENCE_BROKER_RECORD", "UNFENCE_BROKER_RECORD":
		return fixed("Broker " + locate(path).last() + " " + fencing(kind == "FENCE_BROKER_RECORD"))
	case "BROKER_REGISTRATION_CHANGE_RECORD":
		return fixed(registrationChange("Broker "+locate(path).last(), data))
	}
	return fixed(path + " changed by a " + kind)
}

func fixed(text string) Entry { return Entry{text: func() string { return text }} }

func (h *History) set(path string, after *string) Entry { return h.replace(path, valueOf(after)) }

func (h *History) replace(path string, after value) Entry {
	before := h.swap(path, after)
	return Entry{text: func() string { return describe(h.format, path, before.text(), after.text()) }}
}

func (h *History) changePartition(path, data string) Entry {
	before := h.swap(path, nil).text()
	after := applyChange(before, data)
	h.swap(path, valueOf(&after))
	if before == nil {
		before = new("{}") // The partition exists, but its state is unknown.
	}
	change := decodePartition(data)
	return Entry{Routine: change.Replicas == nil && change.Adding == nil && change.Removing == nil,
		text: func() string { return describe(h.format, path, before, &after) }}
}

func registrationChange(name, data string) string {
	c := decode(data, struct {
		Fenced, InControlledShutdown int // Fenced is 1 to fence, -1 to unfence, and 0 for no change.
		LogDirs, CordonedLogDirs     []string
	}{})
	var changes []string
	if c.Fenced != 0 {
		changes = append(changes, fencing(c.Fenced > 0))
	}
	if c.InControlledShutdown > 0 {
		changes = append(changes, startedShutdown)
	}
	if len(c.LogDirs) > 0 {
		changes = append(changes, onlineDirs(c.LogDirs))
	}
	if c.CordonedLogDirs != nil {
		changes = append(changes, "now has "+count(len(c.CordonedLogDirs), "cordoned log directory", "cordoned log directories"))
	}
	return nodeSentence(name, changes)
}

// topicSentence omits the partition count if it is 0 (unknown).
func topicSentence(topic, verb string, partitions int) string {
	text := "Topic " + topic + " " + verb
	if partitions > 0 {
		text += " with " + count(partitions, "partition", "partitions")
	}
	return text
}

// maxSummaryLines limits a Summary. One request can change thousands of partitions.
const maxSummaryLines = 20

// Summary describes the records of one request. A new topic takes one line, however many partitions it has.
type Summary struct {
	entries  []Entry
	omitted  int
	creation *topicCreation // of the latest topic record
}

// Add adds the next record of the request.
func (s *Summary) Add(e Entry) {
	switch {
	case e.creation != nil && e.creation == s.creation:
	case len(s.entries) < maxSummaryLines:
		s.entries = append(s.entries, e)
	default:
		s.omitted++
	}
	if e.startsCreation {
		s.creation = e.creation
	}
}

// Lines returns the sentences. Call it after History has replayed the whole request.
func (s *Summary) Lines() []string {
	lines := make([]string, len(s.entries))
	repeated := "" // The configs of a new topic need not name it again.
	for i, e := range s.entries {
		lines[i] = strings.TrimSuffix(e.String(), repeated)
		if e.startsCreation {
			repeated = " (" + configResource("topic", locate(e.creation.path).last()) + ")"
		}
	}
	if s.omitted > 0 {
		lines = append(lines, "and "+count(s.omitted, "more change", "more changes"))
	}
	return lines
}
