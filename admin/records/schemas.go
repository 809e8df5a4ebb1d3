package records

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/schemas"
)

type schemaNotes struct{ key, value schemas.Note }

// schemaNotesKey is the context key for a record's schemaNotes.
type schemaNotesKey struct{}

// SchemaNotes returns the outcome of Consume.Decode for a record's key and value.
func SchemaNotes(r *kgo.Record) (key, value schemas.Note) {
	if r.Context == nil {
		return schemas.Note{}, schemas.Note{}
	}
	n, _ := r.Context.Value(schemaNotesKey{}).(schemaNotes)
	return n.key, n.value
}

// Decode converts the key and value of r to JSON in place, as Consume.Decode does. It does nothing unless the connection has a schema registry. Call
// [SchemaNotes] for the outcome.
func Decode(ctx context.Context, cl connection.Cluster, r *kgo.Record) {
	c := conn.Of(cl)
	if c.Access.Schemas == nil || r.Attrs.IsControl() {
		return
	}
	by := c.Access.Schemas
	var n schemaNotes
	r.Key, n.key = by.Decode(ctx, r.Key, lastHeader(r, schemas.KeyHeader))
	r.Value, n.value = by.Decode(ctx, r.Value, lastHeader(r, schemas.ValueHeader))
	if r.Context == nil {
		r.Context = ctx
	}
	r.Context = context.WithValue(r.Context, schemaNotesKey{}, n)
}

// lastHeader returns the value of the last header with the given name, which takes precedence, or nil if there is none.
func lastHeader(r *kgo.Record, name string) (found []byte) {
	for _, h := range r.Headers {
		if h.Key == name {
			found = h.Value
		}
	}
	return found
}

// Encoding serializes JSON keys and values with schemas, for records that are passed to Write.
type Encoding struct {
	// Key and Value select the schemas. A nil choice leaves keys or values unchanged.
	Key, Value *schemas.Choice
	// DryRun disables schema registration.
	DryRun bool

	registry *schemas.Registry
	encoders map[encoderOf]*schemas.Encoder
}

type encoderOf struct {
	topic string
	key   bool
}

// ErrNoRegistry is returned if encoding needs a schema registry and none is configured.
var ErrNoRegistry = errors.New("no schema registry is configured")

// ResolveEncoding returns an Encoding that uses the registry in Access.Schemas. The result is not safe for concurrent use.
func ResolveEncoding(cl connection.Cluster, key, value *schemas.Choice, dryRun bool) (*Encoding, error) {
	c := conn.Of(cl)
	if c.Access.Schemas == nil && (key != nil || value != nil) {
		return nil, ErrNoRegistry
	}
	return &Encoding{Key: key, Value: value, DryRun: dryRun, registry: c.Access.Schemas, encoders: map[encoderOf]*schemas.Encoder{}}, nil
}

// Encoder returns the encoder for a topic's keys or values, or nil if they are left unchanged. Encoders are cached, so the registry is queried once
// for each. A new schema is registered only after a record has been encoded with it.
func (e *Encoding) Encoder(ctx context.Context, topic string, key bool) (*schemas.Encoder, error) {
	of, choice := encoderOf{topic, key}, e.Value
	if key {
		choice = e.Key
	}
	if choice == nil || e.encoders[of] != nil {
		return e.encoders[of], nil
	}
	found, err := e.registry.Encoder(ctx, choice, topic, key)
	if err == nil {
		e.encoders[of] = found
	}
	return found, err
}

// UnfitError is the error for a key or value that does not match its schema.
type UnfitError struct {
	Part string // "key" or "value"
	Err  error
}

// Error implements error.
func (e *UnfitError) Error() string { return e.Part + ": " + e.Err.Error() }

// Unwrap returns the underlying error.
func (e *UnfitError) Unwrap() error { return e.Err }

// Encode serializes a record's key and value in place. A null value stays null, so that it remains a tombstone, and so does a null key. If the record
// does not match its schema, the error is an *UnfitError, no schema is registered, and other records may still succeed.
func (e *Encoding) Encode(ctx context.Context, r *kgo.Record) error {
	key, value, err := e.encoded(ctx, r)
	if err != nil {
		return err
	}
	if registered, err := e.register(ctx, r); err != nil {
		return err
	} else if registered {
		if key, value, err = e.encoded(ctx, r); err != nil { // encode again with the new schema IDs
			return err
		}
	}
	r.Key, r.Value = key, value
	return nil
}

// encoded returns a record's serialized key and value.
func (e *Encoding) encoded(ctx context.Context, r *kgo.Record) (key, value []byte, err error) {
	key, value = r.Key, r.Value
	for _, part := range []struct {
		name string
		data *[]byte
	}{{"key", &key}, {"value", &value}} {
		encoder, err := e.Encoder(ctx, r.Topic, part.name == "key")
		if err != nil {
			return nil, nil, err
		}
		if encoder == nil || *part.data == nil {
			continue
		}
		if *part.data, err = encoder.Encode(*part.data); err != nil {
			return nil, nil, &UnfitError{part.name, err}
		}
	}
	return key, value, nil
}

// register registers the schemas that r is the first record to use. The value schema goes first because it changes more often and is more likely to
// be rejected, which would otherwise leave an unused key schema behind.
func (e *Encoding) register(ctx context.Context, r *kgo.Record) (some bool, err error) {
	for _, part := range []struct {
		key  bool
		data []byte
	}{{false, r.Value}, {true, r.Key}} {
		encoder := e.encoders[encoderOf{r.Topic, part.key}]
		if e.DryRun || encoder == nil || encoder.ID != 0 || part.data == nil {
			continue
		}
		if err := e.registry.Register(ctx, encoder); err != nil {
			return some, err
		}
		some = true
	}
	return some, nil
}

// Encoded is a serialized key or value.
type Encoded struct {
	Data []byte
	// Text is the data as a consumer decodes it. By describes the schema, and is empty if there is none.
	Text, By string
}

// Encode serializes one key or value for a topic. schema has the format of schemas.ParseChoice but must not name a file. message selects the message
// of a Protobuf schema. If schema is empty, the text is returned unchanged.
func Encode(ctx context.Context, cl connection.Cluster, topic string, key bool, text, schema, message string) (e Encoded, err error) {
	c := conn.Of(cl)
	if schema == "" {
		return Encoded{Data: []byte(text), Text: text}, nil
	}
	choice, err := schemas.ParseChoice(schema)
	if err == nil && choice.File != "" {
		err = errors.New("schema files are not supported here: register the schema and specify its subject")
	}
	if err == nil && c.Access.Schemas == nil {
		err = ErrNoRegistry
	}
	if err != nil {
		return e, err
	}
	choice.Message = message
	encoder, err := c.Access.Schemas.Encoder(ctx, &choice, topic, key)
	if err != nil {
		return e, err
	}
	if e.Data, err = encoder.Encode([]byte(text)); err != nil {
		return e, err
	}
	shown, err := encoder.Decode(e.Data)
	e.Text, e.By = string(shown), encoder.String()
	return e, err
}
