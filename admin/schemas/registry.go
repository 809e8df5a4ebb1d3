// Package schemas converts between JSON and record keys or values that carry a schema ID, in the format of Confluent's and compatible serializers. It
// fetches the schemas from a schema registry.
package schemas

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"kvorum/admin/schemas/internal/avro"
	"kvorum/admin/schemas/internal/protobuf"
)

const (
	// maxResponseBytes limits the size of a registry response, and requestTimeout limits the time to wait for it.
	maxResponseBytes, requestTimeout = 4 << 20, 5 * time.Second
	// maxReferences limits the direct and transitive references of a schema.
	maxReferences = 200
	// maxSchemas and maxCachedBytes limit the schema cache. A schema counts with the size of its responses.
	maxSchemas, maxCachedBytes = 1000, 2 * maxOperationBytes
	// After maxFailures failed lookups, no further IDs are looked up until failureTTL has passed since the first failure. Arbitrary data that starts
	// with a zero byte looks like a schema ID.
	maxFailures, failureTTL = 100, 10 * time.Second
)

// Registry is a caching schema registry client. It is safe for concurrent use.
type Registry struct {
	client  *sr.Client
	timeout time.Duration // for fetching one schema and its references
	// unsupported is set if the configured authentication method is not supported. Every lookup then fails without a request.
	unsupported error

	mu      sync.Mutex
	schemas map[string]*schema // by ID
	bytes   int64              // size of the cached schemas
	failed  map[string]error
	since   time.Time // time of the first failure
	down    error     // set if the registry is unavailable
}

// schema decodes the records that carry its ID.
type schema struct {
	avro     *avro.Schema
	protobuf *protobuf.Schema // If both are nil, the records are JSON.
}

// find returns the schema with the given numeric ID or GUID. It caches the result.
func (r *Registry) find(ctx context.Context, id schemaID) (*schema, error) {
	name := id.String()
	if r.unsupported != nil {
		return nil, r.unsupported
	}
	if s, err := r.cached(name); s != nil || err != nil {
		return s, err
	}
	fetchCtx, cancel := r.operation(ctx)
	defer cancel()
	s, err := r.fetch(fetchCtx, id)
	if err != nil {
		err = fmt.Errorf("schema %s: %w", name, err)
	}
	if ctx.Err() != nil {
		return nil, err // Cancellation by the caller is not a registry failure.
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		size := received(fetchCtx).Load()
		if r.bytes += size; len(r.schemas) >= maxSchemas || r.bytes > maxCachedBytes {
			clear(r.schemas)
			r.bytes = size
		}
		r.schemas[name] = s
		return s, nil
	}
	if r.failed[name] = err; affectsAllSchemas(err) {
		r.down = err
	}
	if r.since.IsZero() {
		r.since = time.Now()
	}
	return nil, err
}

// affectsAllSchemas reports whether a lookup of any other schema would fail too, because the registry is unreachable or rejects requests.
func affectsAllSchemas(err error) bool {
	if response, ok := errors.AsType[*sr.ResponseError](err); ok {
		return response.StatusCode != http.StatusNotFound
	}
	_, urlErr := errors.AsType[*url.Error](err)
	return urlErr || errors.Is(err, context.DeadlineExceeded)
}

// cached returns the cached schema or error for an ID. Both results are nil on a cache miss.
func (r *Registry) cached(name string) (*schema, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.schemas[name]; s != nil {
		return s, nil
	}
	if time.Since(r.since) > failureTTL {
		clear(r.failed)
		r.down, r.since = nil, time.Time{}
	}
	switch err := r.failed[name]; {
	case err != nil:
		return nil, err
	case r.down != nil:
		return nil, r.down
	case len(r.failed) >= maxFailures:
		return nil, fmt.Errorf("skipped the lookup of schema %s: %d other schema IDs were not found in the registry", name, maxFailures)
	}
	return nil, nil
}

func (r *Registry) fetch(ctx context.Context, id schemaID) (*schema, error) {
	var found sr.Schema
	var err error
	if id.guid == "" {
		found, err = r.client.SchemaByID(ctx, int(id.number))
	} else {
		var of sr.SubjectSchema
		of, err = r.client.SchemaByGUID(ctx, id.guid)
		found = of.Schema
	}
	if err != nil {
		return nil, err
	}
	s, _, err := r.parse(ctx, found)
	return s, err
}

// parse fetches the references of a schema and parses it.
func (r *Registry) parse(ctx context.Context, found sr.Schema) (s *schema, refs *references, err error) {
	refs = &references{client: r.client, seen: map[sr.SchemaReference]string{}, named: map[string]string{}}
	if err := refs.follow(ctx, found.References); err != nil {
		return nil, nil, err
	}
	s = &schema{}
	switch found.Type {
	case sr.TypeAvro:
		s.avro, err = avro.Parse(found.Schema, refs.texts...)
	case sr.TypeProtobuf:
		s.protobuf, err = protobuf.Parse(found.Schema, refs.texts...)
	case sr.TypeJSON:
	default:
		err = fmt.Errorf("unsupported schema type %v: must be Avro, Protobuf or JSON Schema", found.Type)
	}
	return s, refs, err
}

// references collects the texts of the schemas that a schema refers to, with dependencies first.
type references struct {
	client *sr.Client
	seen   map[sr.SchemaReference]string // texts by reference, with the name cleared
	texts  []string
	named  map[string]string // texts by reference name
}

func (r *references) follow(ctx context.Context, all []sr.SchemaReference) error {
	for _, to := range all {
		name := to.Name
		to.Name = ""
		if text, ok := r.seen[to]; ok {
			r.named[name] = text
			continue
		}
		if r.seen[to] = ""; len(r.seen) > maxReferences {
			return fmt.Errorf("the schema has more than %d references", maxReferences)
		}
		// Records outlive their subjects. The registry still serves a soft-deleted schema by ID, but by version only with this parameter.
		found, err := r.client.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), to.Subject, to.Version)
		if err != nil {
			return fmt.Errorf("referenced version %d of subject %s: %w", to.Version, to.Subject, err)
		}
		if err := r.follow(ctx, found.References); err != nil {
			return err
		}
		r.texts = append(r.texts, found.Schema.Schema)
		r.seen[to], r.named[name] = found.Schema.Schema, found.Schema.Schema
	}
	return nil
}
