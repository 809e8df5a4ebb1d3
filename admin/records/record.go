package records

import (
	"context"
	"errors"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/connection"
)

// Record is the JSON representation of a record. A key or value that is not valid UTF-8 is stored in the corresponding Base64 field instead. A null
// key or value leaves both fields nil.
type Record struct {
	Topic       string   `json:"topic"`
	Partition   int32    `json:"partition"`
	Offset      int64    `json:"offset"`
	Timestamp   int64    `json:"timestamp"` // Unix milliseconds
	Key         *string  `json:"key,omitempty"`
	KeyBase64   []byte   `json:"key_base64,omitempty"`
	Value       *string  `json:"value"`
	ValueBase64 []byte   `json:"value_base64,omitempty"`
	Headers     []Header `json:"headers,omitempty"`

	// KeySchema and ValueSchema are the schema IDs in the key and value, if decoding is enabled. KeyProblem and ValueProblem explain why the key or
	// value could not be decoded and was left unchanged.
	KeySchema    string `json:"key_schema,omitempty"`
	KeyProblem   string `json:"key_problem,omitempty"`
	ValueSchema  string `json:"value_schema,omitempty"`
	ValueProblem string `json:"value_problem,omitempty"`
}

// Header is a header of a Record.
type Header struct {
	Key         string  `json:"key"`
	Value       *string `json:"value"`
	ValueBase64 []byte  `json:"value_base64,omitempty"`
}

// FromClient converts r to a Record.
func FromClient(r *kgo.Record) Record {
	j := Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli()}
	j.Key, j.KeyBase64 = textOrBytes(r.Key)
	j.Value, j.ValueBase64 = textOrBytes(r.Value)
	for _, h := range r.Headers {
		header := Header{Key: h.Key}
		header.Value, header.ValueBase64 = textOrBytes(h.Value)
		j.Headers = append(j.Headers, header)
	}
	key, value := SchemaNotes(r)
	j.KeySchema, j.KeyProblem, j.ValueSchema, j.ValueProblem = key.Schema, key.Problem, value.Schema, value.Problem
	return j
}

// Browse calls each for the records that o selects, until each returns false.
func Browse(ctx context.Context, c connection.Cluster, o *Consume, each func(Record) (more bool)) error {
	err := Read(ctx, c, o, func(_ *kgo.FetchPartition, r *kgo.Record) error {
		if !each(FromClient(r)) {
			return ErrReadComplete
		}
		return nil
	}, func() error { return nil })
	if errors.Is(err, ErrReadComplete) {
		return nil
	}
	return err
}

func textOrBytes(b []byte) (*string, []byte) {
	switch {
	case b == nil:
		return nil, nil
	case utf8.Valid(b):
		text := string(b)
		return &text, nil
	}
	return nil, b
}
