package remoteverify

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"kvorum/admin/remoteverify/internal/core"
	"kvorum/admin/remoteverify/report"
	"kvorum/broker/remote/blobstore"
	remote "kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
)

// concurrentSegments limits the number of segments that are inspected concurrently.
const concurrentSegments = 8

// objectSizes holds the sizes of a segment's objects, in the order of kinds. The size of an object that is not listed is -1.
type objectSizes [3]int64

var kinds = [...]object.Kind{object.LogObject, object.IndexesObject, object.ManifestObject}

// recordSize records the size of an object, and reports whether the object belongs to a finished segment.
func (v *verification) recordSize(o blobstore.Object) bool {
	for i, kind := range kinds {
		if location, ok := strings.CutSuffix(o.Key, string(kind)); ok && v.sizes[location] != nil {
			v.sizes[location][i] = o.Size
			return true
		}
	}
	return false
}

// list records the sizes of the objects of finished segments, which custom metadata can place outside the prefix. It returns the other segment objects
// under the prefix, which may be orphans. Another cluster may own the other objects outside the prefix.
func (v *verification) list(ctx context.Context) (objects []core.Object, err error) {
	prefixes, listed := map[string]bool{v.Prefix: true}, 0
	v.sizes = make(map[string]*objectSizes, len(v.segments))
	for _, s := range v.segments {
		if s.State == remote.CopyFinished {
			v.sizes[s.Location] = &objectSizes{-1, -1, -1}
		}
		if !strings.HasPrefix(s.Location, v.Prefix) {
			prefixes[s.Location[:strings.LastIndexByte(s.Location, '/')+1]] = true
		}
	}
	for prefix := range prefixes {
		for o, err := range v.Store.List(ctx, prefix) {
			if err != nil {
				return nil, fmt.Errorf("list the objects under %q: %w", prefix, err)
			}
			if listed++; listed%1000 == 0 {
				v.Progress(fmt.Sprintf("listing the bucket: %d objects", listed))
			}
			if v.recordSize(o) {
				continue
			}
			if name, _, ok := object.ParseKey(v.Prefix, o.Key); ok && prefix == v.Prefix {
				objects = append(objects, core.Object{Partition: name.Partition, Key: o.Key, Location: string(name.Location(v.Prefix)), Size: o.Size})
			}
		}
	}
	return objects, nil
}

// inspectAll sets Defect for the finished segments. It stops at an error that says nothing about the segment, such as an outage or a missing key.
func (v *verification) inspectAll(ctx context.Context) error {
	var finished []*core.Segment
	for _, s := range v.segments {
		if s.State == remote.CopyFinished {
			finished = append(finished, s)
		}
	}
	var progress sync.Mutex
	done := 0
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrentSegments)
	for _, s := range finished {
		group.Go(func() (err error) {
			if err = ctx.Err(); err != nil {
				return err
			}
			s.Defect, err = v.inspect(ctx, s)
			progress.Lock()
			defer progress.Unlock()
			done++
			v.Progress(fmt.Sprintf("checking segments: %d of %d", done, len(finished)))
			return err
		})
	}
	return group.Wait()
}

func (v *verification) inspect(ctx context.Context, s *core.Segment) (*report.Finding, error) {
	at, sizes := object.Location(s.Location), v.sizes[s.Location]
	for i, kind := range kinds {
		optional := kind == object.LogObject && s.Size == 0 // The plugin's S3 backend writes no log object for an empty segment.
		if sizes[i] < 0 && !optional {
			return &report.Finding{Kind: report.Missing, Key: at.Key(kind), Detail: blobstore.ErrNotFound.Error()}, nil
		}
	}
	m, err := object.LoadManifest(ctx, v.Store, at)
	if err != nil {
		return defect(at.Key(object.ManifestObject), err)
	}
	if m.Size() != int64(s.Size) {
		detail := fmt.Sprintf("the manifest describes %d bytes, but the catalog describes %d", m.Size(), s.Size)
		return &report.Finding{Kind: report.Corrupt, Key: at.Key(object.ManifestObject), Detail: detail}, nil
	}
	for i, want := range []int64{m.StoredSize(), m.StoredIndexesSize()} {
		if got := max(0, sizes[i]); got < want {
			return &report.Finding{Kind: report.Truncated, Key: at.Key(kinds[i]), Detail: fmt.Sprintf("the object has %d of %d bytes", got, want)}, nil
		}
	}
	if !v.Checksums {
		return nil, nil
	}
	r, err := object.Open(ctx, v.Store, at, v.Keys)
	if err == nil {
		err = r.Verify(ctx)
	}
	return defect(s.Location, err)
}

// defect converts an error that is caused by a segment's objects to a finding. It returns any other error.
func defect(key string, err error) (*report.Finding, error) {
	switch {
	case errors.Is(err, blobstore.ErrNotFound):
		return &report.Finding{Kind: report.Missing, Key: key, Detail: err.Error()}, nil
	case errors.Is(err, blobstore.ErrArchived):
		return &report.Finding{Kind: report.Archived, Key: key, Detail: err.Error()}, nil
	case errors.Is(err, object.ErrCorrupt):
		return &report.Finding{Kind: report.Corrupt, Key: key, Detail: err.Error()}, nil
	}
	return nil, err
}
