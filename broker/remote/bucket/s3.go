package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// S3 is a Store in a bucket of Amazon S3 or a compatible service.
type S3 struct {
	cloud
	config      S3Config
	endpoint    s3Endpoint
	client      *s3.Client
	credentials *s3Credentials
	// region is nil until the bucket's region is known.
	region atomic.Pointer[string]
}

var _ Store = (*S3)(nil)

// unsignedPayload avoids a second hash of an upload, which Content-MD5 already protects.
var unsignedPayload = s3.WithAPIOptions(v4.SwapComputePayloadSHA256ForUnsignedPayloadMiddleware)

func expectS3(r *http.Request) expectation {
	switch query := r.URL.Query(); {
	case r.Method == http.MethodPut:
		return expectation{header: "ETag"}
	case r.Method == http.MethodPost:
		return expectation{root: "MultipartUpload"}
	case r.Method != http.MethodGet:
		return expectation{}
	case query.Has("list-type"):
		return expectation{root: objectsRoot}
	case query.Has("uploads"):
		return expectation{root: uploadsRoot}
	case query.Has("location"):
		return expectation{root: "Location", otherRoot: "CreateBucketConfiguration"} // SeaweedFS sends the latter.
	}
	return expectation{content: true, header: "Last-Modified"}
}

func errorCode(err error) string {
	if response, ok := errors.AsType[smithy.APIError](err); ok {
		return response.ErrorCode()
	}
	return ""
}

// classify omits the request ID, so that the health check can combine the equal errors of several brokers.
func (s *S3) classify(err error) error {
	document, ok := errors.AsType[smithy.APIError](err)
	response, responded := errors.AsType[*smithyhttp.ResponseError](err)
	if !ok || !responded {
		return err
	}
	code, status, current := document.ErrorCode(), response.HTTPStatusCode(), s.credentials.cache.Current()
	text := fmt.Sprintf("%s (status %d): %s", code, status, document.ErrorMessage())
	if region := response.Response.Header.Get(regionHeader); region != "" && region != valueOf(s.region.Load()) {
		text += " (the bucket is in the region " + region + ")"
	}
	switch err = errors.New(sanitize(text, current.SecretAccessKey, current.SessionToken)); {
	case code == "NoSuchKey":
		return ErrNotFound
	case code == "InvalidRange":
		return errPastEnd
	case code == "InvalidObjectState":
		return fmt.Errorf("%w: %w", ErrArchived, err)
	case code == "NoSuchBucket":
		return fmt.Errorf("%w: %w", ErrNoBucket, err)
	case code == "ExpiredToken", code == "InvalidToken", code == "InvalidTokenId", code == "TokenRefreshRequired",
		status == http.StatusUnauthorized, status == http.StatusForbidden:
		return fmt.Errorf("%w: %w", ErrDenied, err)
	}
	return err
}

func contentMD5(data []byte) *string {
	sum := md5.Sum(data)
	return new(base64.StdEncoding.EncodeToString(sum[:]))
}

func (s *S3) put(ctx context.Context, key string, data []byte) error {
	_, err := send(ctx, s, s.client.PutObject, &s3.PutObjectInput{
		Bucket: &s.config.Bucket, Key: &key, Body: bytes.NewReader(data), ContentMD5: contentMD5(data), StorageClass: types.StorageClass(s.config.StorageClass),
	}, unsignedPayload)
	return err
}

func (s *S3) putParts(ctx context.Context, key string, parts iter.Seq2[[]byte, error]) (err error) {
	var attempts atomic.Int32
	counted := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { attempts.Add(1) }})
	created, err := send(counted, s, s.client.CreateMultipartUpload, &s3.CreateMultipartUploadInput{
		Bucket: &s.config.Bucket, Key: &key, ContentType: new("application/octet-stream"), StorageClass: types.StorageClass(s.config.StorageClass),
	})
	if err != nil {
		return err
	}
	id := valueOf(created.UploadId)
	if id == "" {
		return errNoUploadID
	}
	defer func() {
		if err != nil {
			// The service bills for the parts until the upload is aborted. If this attempt fails, AbortUploads removes them later.
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(s.config.StallTimeout, 5*time.Second))
			defer cancel()
			_ = s.abort(ctx, key, id)
		}
	}()
	if attempts.Load() > 1 {
		// An attempt whose response was lost has created another upload, which nothing would abort once this upload succeeds. Credentials that may not
		// list uploads must not prevent the copy.
		err := s.abortUploads(ctx, key, func(u types.MultipartUpload) bool { return valueOf(u.Key) == key && valueOf(u.UploadId) != id })
		if err != nil && !errors.Is(err, ErrDenied) {
			return err
		}
	}
	var all types.CompletedMultipartUpload
	for part, err := range parts {
		if err != nil {
			return err
		}
		number := int32(len(all.Parts) + 1)
		stored, err := send(ctx, s, s.client.UploadPart, &s3.UploadPartInput{
			Bucket: &s.config.Bucket, Key: &key, UploadId: &id, PartNumber: &number, Body: bytes.NewReader(part), ContentMD5: contentMD5(part),
		}, unsignedPayload)
		if err != nil {
			return err
		}
		all.Parts = append(all.Parts, types.CompletedPart{PartNumber: &number, ETag: stored.ETag})
	}
	_, err = send(ctx, s, s.client.CompleteMultipartUpload, &s3.CompleteMultipartUploadInput{
		Bucket: &s.config.Bucket, Key: &key, UploadId: &id, MultipartUpload: &all,
	})
	return err
}

func (s *S3) get(ctx context.Context, key string, position, count int64) (io.ReadCloser, string, error) {
	request := &s3.GetObjectInput{Bucket: &s.config.Bucket, Key: &key}
	if count > 0 {
		request.Range = new(fmt.Sprintf("bytes=%d-%d", position, position+count-1))
	} else if position > 0 {
		request.Range = new(fmt.Sprintf("bytes=%d-", position))
	}
	response, err := send(ctx, s, s.client.GetObject, request)
	if err != nil {
		return nil, "", err
	}
	return response.Body, valueOf(response.ContentRange), nil
}

func (s *S3) list(ctx context.Context, prefix, token string) (objects []Object, next string, err error) {
	// Without URL encoding, one key with a control character would make the page invalid XML.
	request := &s3.ListObjectsV2Input{Bucket: &s.config.Bucket, Prefix: &prefix, EncodingType: types.EncodingTypeUrl}
	if token != "" {
		request.ContinuationToken = &token
	}
	page, err := send(ctx, s, s.client.ListObjectsV2, request)
	if err != nil {
		return nil, "", err
	}
	for _, entry := range page.Contents {
		key := valueOf(entry.Key)
		if page.EncodingType == types.EncodingTypeUrl {
			if key, err = url.QueryUnescape(key); err != nil {
				return nil, "", err
			}
		}
		objects = append(objects, Object{Key: key, Size: valueOf(entry.Size), Modified: valueOf(entry.LastModified)})
	}
	if valueOf(page.IsTruncated) {
		next = valueOf(page.NextContinuationToken)
	}
	return objects, next, nil
}

func (s *S3) delete(ctx context.Context, key string) error {
	_, err := send(ctx, s, s.client.DeleteObject, &s3.DeleteObjectInput{Bucket: &s.config.Bucket, Key: &key})
	return err
}

// AbortUploads implements Store. MinIO lists uploads only if prefix is a complete key, and expires other stale uploads itself.
func (s *S3) AbortUploads(ctx context.Context, prefix string, before time.Time) error {
	ctx, done := stallable(ctx)
	defer done()
	return s.abortUploads(ctx, prefix, func(u types.MultipartUpload) bool { return valueOf(u.Initiated).Before(before) })
}

func (s *S3) abortUploads(ctx context.Context, prefix string, selected func(types.MultipartUpload) bool) error {
	request := &s3.ListMultipartUploadsInput{Bucket: &s.config.Bucket, Prefix: &prefix, MaxUploads: new(int32(pageSize))}
	for {
		page, err := send(ctx, s, s.client.ListMultipartUploads, request)
		if err != nil {
			return s.describe(ctx, "abort uploads below", prefix, err)
		}
		for _, upload := range page.Uploads {
			if !selected(upload) {
				continue
			}
			if err := s.abort(ctx, valueOf(upload.Key), valueOf(upload.UploadId)); err != nil && errorCode(err) != "NoSuchUpload" {
				return s.describe(ctx, "abort the upload of", valueOf(upload.Key), err)
			}
		}
		if !valueOf(page.IsTruncated) {
			return nil
		}
		if valueOf(page.NextKeyMarker) == valueOf(request.KeyMarker) && valueOf(page.NextUploadIdMarker) == valueOf(request.UploadIdMarker) {
			return s.describe(ctx, "abort uploads below", prefix, errRepeatedPage)
		}
		request.KeyMarker, request.UploadIdMarker = page.NextKeyMarker, page.NextUploadIdMarker
	}
}

// errNoUploadID prevents a request without an upload ID, which a service could apply to the object itself.
var errNoUploadID = errors.New("the service returned no upload ID")

func (s *S3) abort(ctx context.Context, key, id string) error {
	if id == "" {
		return errNoUploadID
	}
	_, err := send(ctx, s, s.client.AbortMultipartUpload, &s3.AbortMultipartUploadInput{Bucket: &s.config.Bucket, Key: &key, UploadId: &id})
	return err
}
