package record

import (
	"fmt"

	"kvorum/protocol/batch"
)

// EncodeControls encodes control records for a control batch. It fails if a record holds a value that Kafka's format cannot represent.
func EncodeControls(controls ...Control) ([]batch.ControlRecord, error) {
	out := make([]batch.ControlRecord, len(controls))
	for i, c := range controls {
		value, err := AppendControl(nil, c)
		if err != nil {
			return nil, err
		}
		out[i] = batch.ControlRecord{Key: AppendControlKey(nil, c.ControlType()), Value: value}
	}
	return out, nil
}

// DecodeControls decodes the records of a control batch. Errors include the offset.
func DecodeControls(v batch.View) ([]Control, error) {
	var controls []Control
	it := v.MetadataRecords()
	for it.Next() {
		c, err := DecodeControl(it.Key(), it.Value())
		if err != nil {
			return nil, fmt.Errorf("record at offset %d: %w", it.Offset(), err)
		}
		controls = append(controls, c)
	}
	return controls, it.Err()
}
