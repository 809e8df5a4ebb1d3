//go:build linux

package site

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"kvorum/broker/remote/object"
	"kvorum/integration/kit/network"
	"kvorum/integration/kit/tiering"
	"kvorum/internal/testkit/testminio"
)

// CatalogTopic records the remote segments. The guarantee lets it grow without a limit.
const CatalogTopic = "__remote_log_metadata"

func (s *Site) startBucket() {
	s.Bucket = tiering.StartMinIO(s.T)
	s.BucketProxy = testminio.StartProxy(s.T, s.Bucket.URL)
	listener, err := net.Listen("tcp", s.network.Address(network.Outside)+":0")
	s.Must(err)
	s.BucketProxy.Serve(s.T, listener)
	s.bucketEndpoint = "http://" + listener.Addr().String()
	s.createBackupKeys()
}

// BackupKey returns the path of the "public" or the "private" key with which all clusters encrypt their backups.
func (s *Site) BackupKey(half string) string { return filepath.Join(s.Dir, "backup-"+half+".pem") }

func (s *Site) createBackupKeys() {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	s.Must(err)
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	s.Must(err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	s.Must(err)
	s.Must(os.WriteFile(s.BackupKey("public"), pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}), 0o644))
	s.Must(os.WriteFile(s.BackupKey("private"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600))
}

// BucketURL returns the value of kvorum.remote.storage.url. The prefix is the cluster's name.
func (c *Cluster) BucketURL() string {
	return fmt.Sprintf("s3://%s/%s?endpoint=%s&path-style=true&region=%s", testminio.Bucket, c.Name, c.Site.bucketEndpoint, testminio.Region)
}

// SegmentObject is one of the objects of a remote segment.
type SegmentObject struct {
	object.Name
	Kind object.Kind
	Key  string
	Size int64
}

// SegmentObjects lists the cluster's remote segments. Faults of the bucket do not affect it.
func (c *Cluster) SegmentObjects(ctx context.Context) (objects []SegmentObject, err error) {
	if !c.Layout.Tiered {
		return nil, nil
	}
	for o, err := range c.Site.Bucket.List(ctx, c.Name+"/") {
		if err != nil {
			return nil, err
		}
		if name, kind, ok := object.ParseKey(c.Name+"/", o.Key); ok {
			objects = append(objects, SegmentObject{name, kind, o.Key, o.Size})
		}
	}
	return objects, nil
}
