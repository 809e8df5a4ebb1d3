package metadata

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/internal/printable"
	"kvorum/metadatalog/describe"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
)

// DumpFormat is the output format of Log.Dump.
type DumpFormat int

// DumpText writes one human-readable line per batch and per record. DumpJSON writes one JSON object per record, each on its own line.
const (
	DumpText DumpFormat = iota
	DumpJSON
)

// Dump writes the batches and records with offsets in [from, to). Records use the names in Kafka's schemas, as Apache Kafka's log dump does. Secrets
// (SCRAM keys, delegation tokens, sensitive configs) are replaced by record.Redacted. If Dump fails, all output before the error has been written.
func (m *Log) Dump(w io.Writer, format DumpFormat, from, to kafka.Offset) error {
	d := dump{w: w, format: format, from: from, to: to}
	for v, err := range m.Batches(from, to) {
		if err == nil {
			err = d.batch(v)
		}
		if err != nil {
			return fmt.Errorf("dump: %w", err)
		}
		d.next = v.EndOffset()
	}
	return nil
}

type dump struct {
	w        io.Writer
	format   DumpFormat
	from, to kafka.Offset
	next     kafka.Offset
	line     []byte
}

func (d *dump) batch(v batch.View) error {
	if d.format == DumpText {
		_, err := fmt.Fprintf(d.w, "baseOffset: %d lastOffset: %d count: %d epoch: %d isControl: %t CreateTime: %d size: %d crc: %d\n",
			v.BaseOffset(), v.LastOffset(), v.Count(), v.Epoch(), v.Control(), v.MaxTimestamp(), v.Size(), v.CRC())
		if err != nil {
			return err
		}
	}
	it := v.MetadataRecords()
	for it.Next() {
		if it.Offset() < d.from || it.Offset() >= d.to {
			continue
		}
		text, err := recordJSON(v.Control(), it.Key(), it.Value())
		if err == nil {
			err = d.record(v, it.Offset(), text)
		}
		if err != nil {
			return fmt.Errorf("record at offset %d: %w", it.Offset(), err)
		}
	}
	return it.Err()
}

// record writes one line; text is the record as a JSON object.
func (d *dump) record(v batch.View, at kafka.Offset, text []byte) error {
	d.line = d.line[:0]
	if d.format == DumpJSON {
		d.line = fmt.Appendf(d.line, `{"offset":%d,"batchBaseOffset":%d,"epoch":%d,"timestamp":%d,"isControl":%t,`,
			at, v.BaseOffset(), v.Epoch(), v.MaxTimestamp(), v.Control())
		d.line = append(d.line, text[1:]...)
	} else {
		d.line = fmt.Appendf(d.line, "| offset: %d %s", at, text)
	}
	_, err := d.w.Write(append(printable.JSON(d.line), '\n'))
	return err
}

// recordJSON formats a record as {"type":...,"version":...,"data":...}. The type of a control record is the name of its schema.
func recordJSON(control bool, key, value []byte) ([]byte, error) {
	if control {
		c, err := record.DecodeControl(key, value)
		if err != nil {
			return nil, err
		}
		text := fmt.Appendf(nil, `{"type":%q,"version":0,"data":`, c.RecordName())
		return append(record.AppendControlJSON(text, c), '}'), nil
	}
	m, err := record.Decode(value)
	if err != nil {
		return nil, err
	}
	return m.AppendJSON(nil, secretFields(m.Record)...), nil
}

// secretFields returns the fields of a record that must be redacted.
func secretFields(r record.Record) []string {
	switch r := r.(type) {
	case *record.UserScramCredentialRecord:
		return []string{"salt", "storedKey", "serverKey"}
	case *record.DelegationTokenRecord, *record.RemoveDelegationTokenRecord:
		return []string{"tokenId"}
	case *record.ConfigRecord:
		if r.Value != nil && IsSecretConfig(image.ResourceType(r.ResourceType), r.Name) {
			return []string{"value"}
		}
	}
	return nil
}

// IsSecretConfig reports whether a config's value must be redacted. An unknown config counts as sensitive because it could be a password.
//
// Unstable: IsSecretConfig is exported only for kvorum's own packages.
func IsSecretConfig(resource image.ResourceType, name string) bool {
	return describe.IsSecretConfig(resource, name)
}

// JSONText returns text on one line if it is a JSON object, and encoded as a JSON string otherwise. Control characters are escaped.
func JSONText(text string) string {
	if strings.HasPrefix(text, "{") && json.Valid([]byte(text)) {
		// In valid JSON, these characters occur only as white space between tokens.
		text = strings.NewReplacer("\n", " ", "\r", " ", "\t", " ").Replace(text)
	} else {
		text = plainJSON(text)
	}
	return string(printable.JSON([]byte(text)))
}

// plainJSON encodes a value as JSON on one line.
func plainJSON(value any) string {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	if err := e.Encode(value); err != nil {
		return strconv.Quote(fmt.Sprint(value))
	}
	return string(bytes.TrimSpace(out.Bytes()))
}
