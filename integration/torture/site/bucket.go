//go:build linux

package site

import (
	"context"
	"fmt"
	"net"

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
