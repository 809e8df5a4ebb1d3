package metadata

import (
	"errors"
	"fmt"
	"iter"
	"reflect"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/offsets"
	"kvorum/internal/kafka"
	"kvorum/internal/unixtime"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
	"kvorum/snapshot"
)

// When resolves text to offsets in the metadata log. text is an offset, "now", or @ followed by a time in a format that offsets.ParsePosition accepts.
// A time
// resolves to the last offset written at or before it. Because controller clocks may differ, the log can pass a time more than once; When then
// returns every match, oldest first.
func (m *Log) When(text string, now time.Time) ([]kafka.Offset, error) {
	if text == "now" {
		return []kafka.Offset{EndOfLog}, nil
	}
	if offset, err := strconv.ParseInt(text, 10, 64); err == nil && offset >= 0 {
		if err := m.reaches(kafka.Offset(offset)); err != nil {
			return nil, err
		}
		return []kafka.Offset{kafka.Offset(offset)}, nil
	}
	ms, err := offsets.ParseTimestamp(strings.TrimPrefix(text, "@"), now)
	if errors.Is(err, unixtime.ErrInvalid) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("invalid offset or time %q: use an offset, now, @2006-01-02T15:04:05Z or @-1h", text)
	}
	var found []kafka.Offset
	last, err := m.beginning(ms)
	if err != nil {
		return nil, err
	}
	for v, err := range m.Batches(0, EndOfLog) {
		if err != nil {
			return nil, err
		}
		if v.MaxTimestamp() <= ms {
			last = v.LastOffset()
		} else if last != kafka.NoOffset {
			found, last = append(found, last), kafka.NoOffset
		}
	}
	if last != kafka.NoOffset {
		found = append(found, last)
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("%s has no history as early as %s", m.Path, time.UnixMilli(ms).Format(time.RFC3339))
	}
	return found, nil
}

// reaches returns an error if the log ends before offset at. A standalone checkpoint has a single state, so it accepts any offset.
func (m *Log) reaches(at kafka.Offset) error {
	if m.alone || len(m.checkpoints) > 0 && m.checkpoints[len(m.checkpoints)-1].id.Offset > at {
		return nil
	}
	for v, err := range m.Batches(at, EndOfLog) {
		if err != nil || v.EndOffset() > at {
			return err
		}
	}
	return fmt.Errorf("the log ends before offset %d", at)
}

// beginning returns the last offset of the oldest checkpoint if its last record is not later than ms, and kafka.NoOffset otherwise.
func (m *Log) beginning(ms int64) (kafka.Offset, error) {
	if len(m.checkpoints) == 0 {
		return kafka.NoOffset, nil
	}
	oldest := m.checkpoints[0]
	file, err := snapshot.OpenFile(vfs.Default, oldest.path)
	if err != nil {
		return kafka.NoOffset, err
	}
	defer file.Close() // opened read-only
	if file.Header().LastContainedLogTimestampMs > ms {
		return kafka.NoOffset, nil
	}
	return oldest.id.Offset - 1, nil
}

// Difference is a value in the metadata tree that differs between two states. Before or After is nil if the value is absent from that state.
type Difference struct {
	Path   string  `json:"path"`
	Before *string `json:"before"`
	After  *string `json:"after"`
}

// Diff calls each for every value at or below path that differs between two states. It reports added and changed values first and then removed
// values, each in tree order.
func Diff(before, after *State, path string, each func(Difference) error) error {
	old := map[string]string{}
	var gone []string
	err := leavesAt(before.treeOf(changedTopics(before, after, path)), path, func(at, value string) error {
		old[at] = value
		gone = append(gone, at)
		return nil
	})
	if err != nil {
		return err
	}
	err = leavesAt(after.treeOf(changedTopics(after, before, path)), path, func(at, value string) error {
		was, exists := old[at]
		delete(old, at)
		switch {
		case !exists:
			return each(Difference{Path: at, After: &value})
		case was != value:
			return each(Difference{Path: at, Before: &was, After: &value})
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, at := range gone {
		if was, still := old[at]; still {
			if err := each(Difference{Path: at, Before: &was}); err != nil {
				return err
			}
		}
	}
	return nil
}

// changedTopics returns the topics of s that differ in the other state, sorted by name. If path is within a topic, it compares only that topic. Comparing
// topics is much faster than encoding their partitions as JSON.
func changedTopics(s, other *State, path string) iter.Seq[*image.Topic] {
	below, inTopic := strings.CutPrefix(strings.Trim(path, "/"), "topics/")
	wanted, _, _ := strings.Cut(below, "/")
	return func(yield func(*image.Topic) bool) {
		for t := range s.Image.TopicsByName("") {
			if inTopic && wanted != "" && escaped(t.Name) != wanted {
				continue
			}
			if !sameTopic(t, other.Image.TopicByName(t.Name)) && !yield(t) {
				return
			}
		}
	}
}

// sameTopic reports whether two topics have the same ID and partitions. other may be nil.
func sameTopic(t, other *image.Topic) bool {
	if t == other { // The images of one replay share their unchanged topics.
		return true
	}
	if other == nil || t.ID != other.ID || t.PartitionCount() != other.PartitionCount() {
		return false
	}
	for id, p := range t.Partitions() {
		if !reflect.DeepEqual(p, other.Partition(id)) {
			return false
		}
	}
	return true
}

// leavesAt calls each for the values at or below path, if the path exists. It skips the log position, which differs between any two states, and the
// owner of the last producer ID block, which snapshots do not store.
func leavesAt(tree Node, path string, each func(path, value string) error) error {
	node, err := tree.Find(path)
	if err != nil {
		return nil
	}
	return node.Leaves("/"+strings.Trim(path, "/"), func(at, value string) error {
		if strings.HasPrefix(at, "/position/") || strings.HasPrefix(at, "/producer-ids/lastBlock") {
			return nil
		}
		return each(at, value)
	})
}
