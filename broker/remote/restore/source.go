// Package restore builds a new cluster from the remote segments and the backup of a lost cluster. It runs offline, once on each new node, and never
// changes an object of the source. Package plan makes the decisions.
package restore

import (
	"context"
	"crypto/rsa"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/object"
	"kvorum/broker/remote/restore/plan"
)

// Source is the bucket and prefix of the cluster that is restored.
type Source struct {
	Store  bucket.Store
	Prefix string
	// ClusterID selects the source if several clusters have written to the prefix. It may be empty.
	ClusterID string
	// SegmentKeys decrypts remote segments. Keys holds additional private keys. Both are tried on the objects of the backup.
	SegmentKeys object.Keyring
	Keys        []*rsa.PrivateKey
	// OnlySegmentKeys keeps Keys from being tried on remote segments. It is set for a new broker, which will have only SegmentKeys when it runs.
	OnlySegmentKeys bool
	// Progress is called, never concurrently, with a description of the work done so far. It may be nil.
	Progress func(format string, args ...any)
}

// ErrSeveralClusters means that Source.ClusterID is needed.
var ErrSeveralClusters = errors.New("the prefix holds the backups of several clusters")

// objects returns access to the objects of a cluster.
func (s *Source) objects(c plan.Cluster) backup.Objects {
	keys := slices.AppendSeq(slices.Clone(s.Keys), maps.Values(s.SegmentKeys))
	return backup.Objects{Store: s.Store, Root: format.Root(c.Prefix, c.ID), DecryptWith: keys}
}

func (s *Source) openSegment(ctx context.Context, at object.Location) (*object.Reader, error) {
	if s.OnlySegmentKeys {
		return object.Open(ctx, s.Store, at, s.SegmentKeys)
	}
	return object.Open(ctx, s.Store, at, s.SegmentKeys, s.Keys...)
}

func (s *Source) report(format string, args ...any) {
	if s.Progress != nil {
		s.Progress(format, args...)
	}
}

// cluster identifies the source cluster.
func (s *Source) cluster(ctx context.Context) (plan.Cluster, error) {
	if s.ClusterID != "" {
		return plan.Cluster{ID: s.ClusterID, Prefix: s.Prefix}, nil
	}
	ids, err := backup.Clusters(ctx, s.Store, s.Prefix)
	switch {
	case err != nil:
		return plan.Cluster{}, err
	case len(ids) == 0:
		return plan.Cluster{}, fmt.Errorf("the bucket has no backup under the prefix %q: specify the bucket and prefix exactly as the source cluster did", s.Prefix)
	case len(ids) > 1:
		return plan.Cluster{}, fmt.Errorf("%w: %.500s", ErrSeveralClusters, strings.Join(ids, ", "))
	}
	return plan.Cluster{ID: ids[0], Prefix: s.Prefix}, nil
}

// hasKeyForSecrets reports whether one of Keys seems to be meant for the secrets of a metadata backup. The key of the segments, which decrypts the
// backup itself, is needed in any case, so it does not count. If that key cannot be identified, every key counts.
func (s *Source) hasKeyForSecrets(ctx context.Context, c plan.Cluster, metadata string) (bool, error) {
	read := func(keys ...*rsa.PrivateKey) error {
		objects := s.objects(c)
		objects.DecryptWith = keys
		_, err := objects.Get(ctx, metadata, format.MaxObjectBytes)
		return err
	}
	for _, key := range s.Keys {
		err := read()
		if err == nil {
			return true, nil
		}
		if errors.Is(err, backup.ErrKey) {
			err = read(key)
		}
		if errors.Is(err, backup.ErrKey) {
			return true, nil
		} else if err != nil {
			return false, err
		}
	}
	return false, nil
}

// secrets decrypts the secrets of a metadata backup.
func secrets(objects backup.Objects, m *format.Metadata) (format.Records, error) {
	return backup.Open(backup.SecretsName, m.Secrets, format.MaxObjectBytes, objects.DecryptWith)
}
