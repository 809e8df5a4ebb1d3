package backup

import (
	"bytes"
	"context"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/bucket"
	"kvorum/internal/bounded/jsondoc"
)

// maxListed limits the number of objects that one listing returns.
const maxListed = 10_000_000

// maxElements and maxDepth limit a document. They are enough for a plan with maxListed chunks.
const maxElements, maxDepth = 6 * maxListed, 16

// Objects reads and writes the backup objects below a root. Names are relative to the root.
type Objects struct {
	Store bucket.Store
	Root  string
	// EncryptWith encrypts the objects that are written. If it is nil, they are not encrypted.
	EncryptWith *rsa.PublicKey
	// DecryptWith holds the keys that are tried on an encrypted object.
	DecryptWith []*rsa.PrivateKey
}

// Put stores content in an envelope.
func (o Objects) Put(ctx context.Context, name string, content []byte, limit int) error {
	if len(content) > limit {
		return fmt.Errorf("%s%s would have %d bytes, which exceeds the limit of %d", o.Root, name, len(content), limit)
	}
	envelope, err := Seal(name, content, o.EncryptWith)
	if err != nil {
		return fmt.Errorf("write %s%s: %w", o.Root, name, err)
	}
	return o.Store.Put(ctx, o.Root+name, bytes.NewReader(envelope), int64(len(envelope)))
}

// Get returns the verified content of an object, which has at most limit bytes.
func (o Objects) Get(ctx context.Context, name string, limit int) ([]byte, error) {
	body, err := o.Store.Get(ctx, o.Root+name, 0, -1)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	content, err := io.ReadAll(io.LimitReader(body, int64(maxEnvelope(limit))))
	if err == nil {
		content, err = Open(name, content, limit, o.DecryptWith)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s%s: %w", o.Root, name, err)
	}
	return content, nil
}

// PutDocument stores a document. It fails if GetDocument would reject the document.
func (o Objects) PutDocument(ctx context.Context, name string, d format.Document) error {
	text, err := json.Marshal(d)
	if err = errors.Join(err, d.Validate()); err != nil {
		return fmt.Errorf("write %s%s: %w", o.Root, name, err)
	}
	return o.Put(ctx, name, text, d.Limit())
}

// GetDocument reads and validates a document.
func (o Objects) GetDocument(ctx context.Context, name string, d format.Document) error {
	text, err := o.Get(ctx, name, d.Limit())
	if err != nil {
		return err
	}
	// The entries of reports and generations take more than 8 bytes for each element, so they reach the size limit first.
	limits := jsondoc.Limits{Bytes: d.Limit(), Elements: min(d.Limit()/8, maxElements), Depth: maxDepth}
	if err = limits.Decode(text, d); err == nil {
		err = d.Validate()
	}
	if err != nil {
		return fmt.Errorf("read %s%s: %w: %.200s", o.Root, name, ErrCorrupt, err.Error())
	}
	return nil
}

// List returns the objects in a directory and below it. Their keys are names relative to the root.
func (o Objects) List(ctx context.Context, dir string) ([]bucket.Object, error) {
	var all []bucket.Object
	for object, err := range o.Store.List(ctx, o.Root+dir) {
		if err != nil {
			return nil, err
		}
		if len(all) == maxListed {
			return nil, fmt.Errorf("list %s%s: there are more than %d objects", o.Root, dir, maxListed)
		}
		object.Key = strings.TrimPrefix(object.Key, o.Root)
		all = append(all, object)
	}
	return all, nil
}

// ListLog returns the objects in the backup of a compacted partition.
func (o Objects) ListLog(ctx context.Context, k format.Key) (listed []format.LogObject, _ error) {
	listing, err := o.List(ctx, k.Dir())
	for _, object := range listing {
		if parsed, ok := format.ParseLogObject(object.Key); ok {
			listed = append(listed, parsed)
		}
	}
	return listed, err
}

// Delete deletes an object. A missing object is not an error.
func (o Objects) Delete(ctx context.Context, name string) error {
	return o.Store.Delete(ctx, o.Root+name)
}

// deleteLogs deletes generations before chunks, so that an interruption leaves no generation without its chunks.
func (o Objects) deleteLogs(ctx context.Context, objects []format.LogObject) error {
	for _, kind := range []format.LogKind{format.GenerationObject, format.ChunkObject} {
		for _, object := range objects {
			if object.Kind != kind {
				continue
			}
			if err := o.Delete(ctx, object.Name()); err != nil {
				return err
			}
		}
	}
	return nil
}

// Unusable reports whether err means that an object is missing or corrupt, so that trying again cannot help.
func Unusable(err error) bool {
	return errors.Is(err, ErrCorrupt) || errors.Is(err, bucket.ErrNotFound)
}

// Clusters returns the IDs of the clusters that have written backups to a prefix, sorted.
func Clusters(ctx context.Context, store bucket.Store, prefix string) ([]string, error) {
	listed, err := Objects{Store: store, Root: format.ClustersRoot(prefix)}.List(ctx, "")
	var ids []string
	for _, o := range listed {
		if id, ok := format.UnescapeID(o.Key); ok {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids, err
}

// LatestGeneration returns the latest complete generation among the listed objects of one partition, or nil if there is none. skipped lists the later
// generations, which are corrupt or incomplete.
func LatestGeneration(ctx context.Context, objects Objects, listed []format.LogObject) (_ *format.Generation, skipped []format.LogObject, _ error) {
	for _, o := range slices.Backward(slices.SortedFunc(slices.Values(listed), format.LogObject.Compare)) {
		if o.Kind != format.GenerationObject {
			continue
		}
		g := new(format.Generation)
		err := objects.GetDocument(ctx, o.Name(), g)
		if err != nil && !Unusable(err) {
			return nil, nil, err
		}
		if err == nil && g.Object() == o && g.CompleteIn(listed) {
			return g, skipped, nil
		}
		skipped = append(skipped, o)
	}
	return nil, skipped, nil
}
