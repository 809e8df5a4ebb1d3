package restore

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"io"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/object"
	"kvorum/broker/remote/restore/plan"
)

// failingManifests fails the bodies of a number of manifests.
type failingManifests struct {
	bucket.Store
	err  error
	left atomic.Int32
}

func (f *failingManifests) Get(ctx context.Context, key string, position, length int64) (io.ReadCloser, error) {
	if strings.HasSuffix(key, string(object.ManifestObject)) && f.left.Add(-1) >= 0 {
		return io.NopCloser(iotest.ErrReader(f.err)), nil
	}
	return f.Store.Get(ctx, key, position, length)
}

func TestSurveyOutlastsOnlyTemporaryErrors(t *testing.T) {
	store := &failingManifests{Store: newGeneratedBucket(t, 2, 10)}
	source := &Source{Store: store, Prefix: "old/", ClusterID: "old"}
	want, err := source.Plan(t.Context(), plan.Target{})
	check(t, err)
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			failures  int32
			err, want error
		}{
			{3, io.ErrUnexpectedEOF, nil}, {1000, io.ErrUnexpectedEOF, io.ErrUnexpectedEOF},
			{1, bucket.ErrDenied, bucket.ErrDenied}, {3, bucket.ErrNoCredentials, nil},
		} {
			store.err = c.err
			store.left.Store(c.failures)
			if got, err := source.Plan(t.Context(), plan.Target{}); !errors.Is(err, c.want) || err == nil && !reflect.DeepEqual(got, want) {
				t.Errorf("%d times %v: got error %v and the plan %+v", c.failures, c.err, err, got)
			}
		}
	})
}

func TestKeyOfTheSegmentsIsNotAWrongKeyForTheSecrets(t *testing.T) {
	newKey := func() *rsa.PrivateKey {
		key, err := rsa.GenerateKey(rand.Reader, 1024)
		check(t, err)
		return key
	}
	b, forSegments, forSecrets := newGeneratedBucket(t, 1, 1), newKey(), newKey()
	objects, m := b.objects("old"), new(format.Metadata)
	check(t, objects.GetDocument(t.Context(), format.MetadataName(1), m))
	sealed, err := backup.Seal(backup.SecretsName, nil, &forSecrets.PublicKey)
	check(t, err)
	m.Secrets, objects.EncryptWith = sealed, &forSegments.PublicKey
	check(t, objects.PutDocument(t.Context(), format.MetadataName(1), m))
	run := func(keys ...*rsa.PrivateKey) error {
		n := b.node(t, 1, "old", "new")
		n.Source.Keys = keys
		_, err := n.Run(t.Context())
		return err
	}
	if err := run(forSegments, newKey()); !errors.Is(err, backup.ErrKey) {
		t.Errorf("got error %v with a wrong key", err)
	}
	check(t, run(forSegments))
	second := b.node(t, 2, "old", "new")
	second.Source.Keys = []*rsa.PrivateKey{forSegments}
	b.restore(t, second)
	if err := run(forSegments, forSecrets); err == nil || !strings.Contains(err.Error(), "began without the private key") {
		t.Errorf("got error %v with a key that the stored plan does not use", err)
	}
}
