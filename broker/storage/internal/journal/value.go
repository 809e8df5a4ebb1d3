package journal

import (
	"encoding/json"
	"errors"

	"kvorum/broker/storage/internal/editlog"
	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/vfs"
)

const valueKey = "value/"

// Value is the sidecar.Value that has a key in a journal.
type Value struct {
	Journal *Journal
	Key     sidecar.Key
}

// Load implements sidecar.Value.
func (v Value) Load(into any) error {
	if text := v.Journal.Get(valueKey + string(v.Key)); text != "" {
		return jsondoc.Decode([]byte(text), into)
	}
	return nil
}

// Store implements sidecar.Value. It replaces the file, because damage to the last appended edits passes for a torn write, and would silently bring back the
// previous value.
func (v Value) Store(content any) error {
	text, err := json.Marshal(content)
	if err != nil {
		return err
	}
	j, key := v.Journal, valueKey+string(v.Key)
	was, last := j.Get(key), j.Last()
	j.Hint(key, string(text)) // A concurrent write must not spend the space that is left on a full disk on it.
	if err = j.Rewrite(); err == nil && j.Durable().Sequence <= last.Sequence {
		err = errors.New("the journal is closed")
	}
	if err != nil {
		j.Hint(key, was)
	}
	return err
}

// Import sets the values that an earlier release has left, without any I/O.
func (j *Journal) Import(values map[sidecar.Key]string) {
	for key, text := range values {
		j.Hint(valueKey+string(key), text)
	}
}

// convertValues reads the files in which an earlier release has left the values.
func (j *Journal) convertValues(fs vfs.FS, dir string) {
	values, complete := importer.ReadValues(fs, dir)
	j.Import(values)
	j.ValuesLost = !complete
}

// checkValues removes the values of a journal that is not intact, because they may be outdated. marked is true if the directory must have a journal.
func (j *Journal) checkValues(marked bool) {
	if j.ValuesLost = j.Condition == editlog.Damaged || j.Condition == editlog.Absent && marked; j.ValuesLost {
		for _, key := range j.Keys(valueKey) {
			j.Delete(valueKey + key)
		}
	}
}
