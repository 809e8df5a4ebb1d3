//go:build processes

package randomized

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"kvorum/broker/remote/core"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/tiering"
	"kvorum/internal/testkit/testminio"
)

const (
	// bulkTopic has segments of two parts, so that its copies are multipart uploads.
	bulkTopic        = "bulk"
	partBytes        = 5 << 20
	bulkSegmentBytes = partBytes + 256<<10
	// bulkSegmentRecords is the smallest number of records that do not fit into one segment of bulkTopic.
	bulkSegmentRecords = bulkSegmentBytes / tiering.RecordBytes
)

type multipartTest struct {
	store *tiering.Store
	proxy *testminio.Proxy
	bulk  *tiering.Topic
}

// TestInterruptedMultipartUploads kills a leader whose upload hangs, and then loses the responses to its successor's uploads. Producers must be served
// during both, a consumer must wait out an outage without an error, and the bucket must end up with no orphan and no incomplete upload.
func TestInterruptedMultipartUploads(t *testing.T) {
	t.Parallel()
	s := &multipartTest{store: tiering.StartMinIO(t)}
	s.proxy = testminio.StartProxy(t, s.store.URL)
	d := cluster.StartCombined(t.Context(), t, numBrokers, s.store.Properties(tiering.Prompt, tiering.CatalogOn(numBrokers), map[string]string{
		tiering.EndpointProperty: s.proxy.URL, "rsm.config.storage.s3.multipart.upload.part.size": fmt.Sprint(partBytes),
	}))
	s.bulk = tiering.Connect(t, d.Bootstrap()).CreateTopic(bulkTopic, map[string]string{"segment.bytes": fmt.Sprint(bulkSegmentBytes)}, 1, 2, 3)

	s.proxy.Set(testminio.HungParts, 0)
	s.bulk.Produce(bulkSegmentRecords)
	s.awaitAffectedRequest()
	s.awaitIncompleteUploads(true)
	d.Nodes[0].Kill()
	s.bulk.Eventually("the new leader to start an upload", func(context.Context) error {
		if keys := s.proxy.MultipartKeys(); len(keys) < 2 {
			return fmt.Errorf("the uploads are %q", keys)
		}
		return nil
	})
	s.bulk.Produce(1)
	s.proxy.ResetUploads()
	s.proxy.Set(testminio.LostResponses, 0)
	s.awaitAffectedRequest()
	s.bulk.Produce(1)
	s.proxy.Set(testminio.Healthy, 0)
	cluster.StartReady(t.Context(), t, d.Nodes[0]) // Only the uploader deletes an unfinished copy.
	s.bulk.AwaitOffset(tiering.EarliestLocal, "leave zero", func(start int64) bool { return start > 0 })
	s.bulk.AwaitSegments(s.store, bulkTopic, func(segments []tiering.Segment) error {
		if len(segments) != 1 || segments[0].State != core.CopyFinished {
			return fmt.Errorf("got the segments %+v, want one finished segment", segments)
		}
		return nil
	})
	s.awaitIncompleteUploads(false)

	s.proxy.Set(testminio.Down, 0)
	consumer := s.bulk.Consumer(0)
	s.awaitAffectedRequest()
	s.proxy.Set(testminio.Healthy, 0)
	s.bulk.Expect(consumer, s.bulk.Records)
}

func (s *multipartTest) awaitAffectedRequest() {
	s.bulk.Eventually("a request to meet the fault", func(context.Context) error {
		if s.proxy.Affected() == 0 {
			return errors.New("the brokers have sent none")
		}
		return nil
	})
}

// incompleteUploads returns the key of each multipart upload that is neither completed nor aborted. MinIO lists uploads only by their complete key.
func (s *multipartTest) incompleteUploads(ctx context.Context) (keys []string, err error) {
	client := s3.New(s3.Options{
		BaseEndpoint: &s.store.URL, UsePathStyle: true, Region: testminio.Region, HTTPClient: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}},
		Credentials: credentials.NewStaticCredentialsProvider(testminio.AccessKeyID, testminio.SecretAccessKey, ""),
	})
	for _, key := range s.proxy.MultipartKeys() {
		page, err := client.ListMultipartUploads(ctx, &s3.ListMultipartUploadsInput{Bucket: new(testminio.Bucket), Prefix: &key})
		if err != nil {
			return nil, err
		}
		for _, upload := range page.Uploads {
			keys = append(keys, *upload.Key)
		}
	}
	return keys, nil
}

// awaitIncompleteUploads waits until MinIO has an incomplete multipart upload, or until it has none.
func (s *multipartTest) awaitIncompleteUploads(exist bool) {
	s.bulk.Eventually(fmt.Sprint("the existence of incomplete multipart uploads to be ", exist), func(ctx context.Context) error {
		keys, err := s.incompleteUploads(ctx)
		if err == nil && (len(keys) > 0) != exist {
			err = fmt.Errorf("MinIO lists %q", keys)
		}
		return err
	})
}
