package schemas

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/twmb/franz-go/pkg/sr"

	"kvorum/admin/schemas/internal/jsonschema"
	"kvorum/admin/schemas/internal/protobuf"
)

// Encoder serializes JSON to keys or values with one schema. It uses the default wire format of Confluent's serializers: a zero byte, the schema ID,
// and the payload. It is safe for concurrent use.
type Encoder struct {
	// ID is the schema ID, or 0 if the schema is not registered yet.
	ID int
	// Subject and Version identify the schema, unless it was selected by ID.
	Subject string
	Version int

	schema  *schema
	check   *jsonschema.Schema // validator, for JSON Schema
	indexes []int              // message indexes, for Protobuf
	source  sr.Schema          // the schema that Register registers
}

// ErrUnregistered indicates that the schema in a file is not registered under its subject, and that registration was not requested.
var ErrUnregistered = errors.New("is not registered under")

// Encoder returns an encoder for the schema that c selects for a topic's keys or values. It does not register the schema. The caller calls Register
// once it knows that a record can be encoded.
func (r *Registry) Encoder(ctx context.Context, c *Choice, topic string, key bool) (*Encoder, error) {
	if r.unsupported != nil {
		return nil, r.unsupported
	}
	ctx, cancel := r.operation(ctx)
	defer cancel()
	e := &Encoder{ID: c.ID}
	found, err := r.choose(ctx, c, e, c.subject(topic, key))
	if err != nil {
		return nil, err
	}
	if err := e.read(ctx, r, found, c.Message); err != nil {
		return nil, fmt.Errorf("%s: %w", e, err)
	}
	return e, nil
}

// read parses the schema and, for Protobuf, selects the message.
func (e *Encoder) read(ctx context.Context, r *Registry, found sr.Schema, message string) error {
	var refs *references
	var err error
	if e.schema, refs, err = r.parse(ctx, found); err != nil {
		return err
	}
	switch found.Type {
	case sr.TypeProtobuf:
		e.indexes, err = e.schema.protobuf.Message(message)
		return err
	case sr.TypeJSON:
		e.check, err = jsonschema.Parse(found.Schema, refs.named)
	}
	if err == nil && message != "" {
		err = fmt.Errorf("the schema type is %v, but a message name (%s) applies only to Protobuf", found.Type, message)
	}
	return err
}

// String describes the schema.
func (e *Encoder) String() string {
	switch {
	case e.Subject == "":
		return fmt.Sprintf("schema %d", e.ID)
	case e.ID == 0:
		return "new schema for subject " + e.Subject
	}
	return fmt.Sprintf("schema %d (%s, version %d)", e.ID, e.Subject, e.Version)
}

// choose fetches the selected schema and fills in the ID, subject and version of e.
func (r *Registry) choose(ctx context.Context, c *Choice, e *Encoder, subject string) (sr.Schema, error) {
	if c.ID > 0 {
		found, err := r.client.SchemaByID(ctx, c.ID)
		if err != nil {
			return found, fmt.Errorf("schema %d: %w", c.ID, conciseError(err))
		}
		return found, nil
	}
	if c.File != "" {
		return r.fromFile(ctx, c, e, subject)
	}
	found, err := r.client.SchemaByVersion(ctx, subject, c.Version)
	if err != nil {
		return found.Schema, fmt.Errorf("subject %s: %w", subject, conciseError(err))
	}
	e.ID, e.Subject, e.Version = found.ID, subject, found.Version
	return found.Schema, nil
}

// conciseError shortens an error of the registry client. If the registry is unreachable, it removes the request, which the error quotes twice. For a
// proxy's response, which is an HTML page or empty, it reports only the status.
func conciseError(err error) error {
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		return fmt.Errorf("the schema registry is unreachable: %w", urlErr.Err)
	}
	response, ok := errors.AsType[*sr.ResponseError](err)
	switch {
	case !ok:
	case response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden:
		msg := cmp.Or(response.Message, http.StatusText(response.StatusCode))
		return fmt.Errorf("the schema registry denied access: %s; check the credentials in %s", msg, basicUserInfo)
	case response.Message == "":
		return fmt.Errorf("the schema registry returned status %d", response.StatusCode)
	}
	return err
}

// fromFile looks up the schema of a file under the subject. If the schema is not found and c.Register is set, it prepares e for Register.
func (r *Registry) fromFile(ctx context.Context, c *Choice, e *Encoder, subject string) (own sr.Schema, err error) {
	own.Schema = c.Text
	if own.Type, err = schemaType(c.File, c.Text); err == nil {
		err = e.read(ctx, r, own, c.Message) // An unusable schema must not be registered.
	}
	if err != nil {
		return own, fmt.Errorf("%s: %w", c.File, err)
	}
	found, err := r.client.LookupSchema(ctx, subject, own)
	response, _ := errors.AsType[*sr.ResponseError](err)
	switch unknown := response != nil && response.StatusCode == http.StatusNotFound; {
	case unknown && !c.Register:
		return own, fmt.Errorf("%s %w %s", c.File, ErrUnregistered, subject)
	case unknown:
		e.Subject, e.source = subject, own
		return own, nil
	case err != nil:
		return own, fmt.Errorf("%s under %s: %w", c.File, subject, conciseError(err))
	}
	e.ID, e.Subject, e.Version = found.ID, subject, found.Version
	return own, nil
}

// Register registers the schema of an encoder that has no ID yet.
func (r *Registry) Register(ctx context.Context, e *Encoder) error {
	if e.ID != 0 {
		return nil
	}
	ctx, cancel := r.operation(ctx)
	defer cancel()
	created, err := r.client.CreateSchema(ctx, e.Subject, e.source)
	if err != nil {
		return fmt.Errorf("%s: %w", e, conciseError(err))
	}
	e.ID, e.Version = created.ID, created.Version
	return nil
}

// Encode serializes JSON to a key or value. An error includes the path of the value that does not match the schema.
func (e *Encoder) Encode(text []byte) (data []byte, err error) {
	head := binary.BigEndian.AppendUint32([]byte{0}, uint32(e.ID))
	switch {
	case e.schema.avro != nil:
		data, err = e.schema.avro.Encode(text)
	case e.schema.protobuf != nil:
		head = protobuf.AppendIndexes(head, e.indexes)
		data, err = e.schema.protobuf.Encode(e.indexes, text)
	default:
		var compact bytes.Buffer // Keys that differ only in whitespace must be equal.
		if err = e.check.Check(text); err == nil {
			err = json.Compact(&compact, text)
		}
		data = compact.Bytes()
	}
	if err != nil {
		return nil, err
	}
	return append(head, data...), nil
}

// Decode converts the output of Encode back to JSON, as a consumer would see it.
func (e *Encoder) Decode(data []byte) ([]byte, error) { return e.schema.json(nil, data[5:]) }
