package randomized

import (
	"context"
	"fmt"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"kvorum/integration/kit/tiering"
	"kvorum/internal/testminio"
)

const (
	// bulkTopic has segments of two parts, so that its copies are multipart uploads.
	bulkTopic        = "bulk"
	partBytes        = 5 << 20
	bulkSegmentBytes = partBytes + 256<<10
	// bulkSegmentRecords is the smallest number of records that do not fit into one segment of bulkTopic.
	bulkSegmentRecords = bulkSegmentBytes / tiering.RecordBytes
)

// awaitBulkCopied waits until only the active segment of bulkTopic is local.
func (s *tieredTestbed) awaitBulkCopied() {
	s.t.Helper()
	s.bulk.AwaitOffset(tiering.EarliestLocal, "reach the active segment", func(start int64) bool { return len(s.bulk.From(start)) < bulkSegmentRecords })
}

// incompleteUploads returns the key of each multipart upload that is neither completed nor aborted. MinIO lists uploads only by their complete key.
func (s *tieredTestbed) incompleteUploads(ctx context.Context) (keys []string, err error) {
	client := s3.New(s3.Options{
		BaseEndpoint: &s.store.URL, UsePathStyle: true, Region: testminio.Region, HTTPClient: &http.Client{Transport: s.transport},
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
func (s *tieredTestbed) awaitIncompleteUploads(exist bool) {
	s.t.Helper()
	s.await(fmt.Sprint("the existence of incomplete multipart uploads is ", exist), func(ctx context.Context) error {
		keys, err := s.incompleteUploads(ctx)
		if err == nil && (len(keys) > 0) != exist {
			err = fmt.Errorf("MinIO lists %q", keys)
		}
		return err
	})
}
