package journal

import (
	"encoding/json"
	"strconv"

	"kvorum/broker/storage/internal/editlog"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/bounded/jsondoc"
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

// Store implements sidecar.Value.
func (v Value) Store(content any) error {
	text, err := json.Marshal(content)
	if err != nil {
		return err
	}
	return v.Journal.File.Store(map[string]string{valueKey + string(v.Key): string(text)})
}

// Names returns the names of the rows in no particular order.
func (v Value) Names() []string { return v.Journal.Keys(valueKey + string(v.Key.Row(""))) }

// Rows implements sidecar.Rows.
func (v Value) Rows() (rows []string) {
	for _, name := range v.Names() {
		rows = append(rows, v.Journal.Get(valueKey+string(v.Key.Row(name))))
	}
	return rows
}

// SetRows implements sidecar.Rows.
func (v Value) SetRows(rows map[string]string) error { return v.Journal.File.Store(v.entries(rows)) }

// StoreRows durably replaces all rows, and sets the value itself to a time.
func (v Value) StoreRows(rows map[string]string, ms int64) error {
	entries := v.entries(rows)
	for _, name := range v.Names() {
		entries[valueKey+string(v.Key.Row(name))] = rows[name]
	}
	entries[valueKey+string(v.Key)] = strconv.FormatInt(ms, 10)
	return v.Journal.File.Store(entries)
}

func (v Value) entries(rows map[string]string) map[string]string {
	entries := make(map[string]string, len(rows))
	for name, row := range rows {
		entries[valueKey+string(v.Key.Row(name))] = row
	}
	return entries
}

// Import sets the values that an earlier release has left, without any I/O.
func (j *Journal) Import(values map[sidecar.Key]string) {
	for key, text := range values {
		j.Hint(valueKey+string(key), text)
	}
}

// checkValues removes the values of a journal that is not intact, because they may be outdated. marked is true if the directory must have a journal.
func (j *Journal) checkValues(marked bool) {
	if j.ValuesLost = j.Condition == editlog.Damaged || j.Condition == editlog.Absent && marked; j.ValuesLost {
		for _, key := range j.Keys(valueKey) {
			j.Delete(valueKey + key)
		}
	}
}
