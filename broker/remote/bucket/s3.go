package bucket

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"kvorum/config"
)

const (
	defaultPartSize     = 25 << 20
	minPartSize         = 5 << 20
	maxPartSize         = math.MaxInt32
	defaultStallTimeout = time.Minute
	// requestAttempts limits how often a request is sent after temporary errors, such as status 503.
	requestAttempts = 5
)

// S3Config configures an S3 store. Only Bucket is required.
type S3Config struct {
	config.S3Store
	// StallTimeout is how long a call waits for the service to make progress. The default is one minute.
	StallTimeout time.Duration
}

// S3 is a Store in a bucket of Amazon S3 or a compatible service.
type S3 struct {
	config      S3Config
	core        *minio.Core
	transport   *http.Transport
	credentials *credentialChain
}

var _ Store = (*S3)(nil)

// OpenS3 validates the configuration and returns the store. It sends no request, so a broker can start while the service is down.
func OpenS3(config S3Config) (*S3, error) {
	store, err := openS3(config)
	if err != nil {
		return nil, fmt.Errorf("open S3 bucket %q: %w", config.Bucket, err)
	}
	return store, nil
}

func openS3(config S3Config) (*S3, error) {
	config.PartSize = cmp.Or(config.PartSize, defaultPartSize)
	config.StallTimeout = cmp.Or(config.StallTimeout, defaultStallTimeout)
	endpoint, err := config.EndpointURL()
	switch {
	case err != nil:
		return nil, err
	case config.PartSize < minPartSize || config.PartSize > maxPartSize:
		return nil, fmt.Errorf("invalid part size %d: must be between %d and %d bytes", config.PartSize, minPartSize, maxPartSize)
	case config.StallTimeout < 0:
		return nil, fmt.Errorf("invalid stall timeout %v: must be positive", config.StallTimeout)
	case (config.AccessKeyID == "") != (config.SecretAccessKey == "") || config.SessionToken != "" && config.AccessKeyID == "":
		return nil, errors.New("incomplete static credentials: set both the access key ID and the secret access key")
	}
	if err := s3utils.CheckValidBucketName(config.Bucket); err != nil {
		return nil, err
	}
	options := &minio.Options{Secure: endpoint.Scheme == "https", Region: config.Region, MaxRetries: requestAttempts}
	transport, err := minio.DefaultTransport(options.Secure)
	if err != nil {
		return nil, err
	}
	transport.ResponseHeaderTimeout = 0 // The stall timeout replaces it.
	options.Transport = errorBodyTransport{proxyPageTransport{stallTransport{transport, config.StallTimeout, config.CallTimeout, config.AttemptTimeout}}}
	if options.Secure {
		transport.TLSClientConfig.InsecureSkipVerify = config.SkipCertificateCheck
	}
	source := &credentialChain{providers: config.providers(endpoint.Hostname()), now: time.Now}
	options.Creds = credentials.New(source)
	if config.PathStyle {
		options.BucketLookup = minio.BucketLookupPath
	}
	core, err := minio.NewCore(endpoint.Host, options)
	if err != nil {
		return nil, err
	}
	// A dual-stack host name would bypass the interface endpoints of a VPC.
	core.SetS3EnableDualstack(false)
	return &S3{config: config, core: core, transport: transport, credentials: source}, nil
}

// Close implements Store.
func (s *S3) Close() error {
	s.transport.CloseIdleConnections()
	return nil
}

func errorCode(err error) string {
	response, _ := errors.AsType[minio.ErrorResponse](err)
	return response.Code
}

// describe classifies an error, and adds the operation and the key. It returns nil if err is nil.
func (s *S3) describe(ctx context.Context, operation, key string, err error) error {
	if err == nil {
		return nil
	}
	if response, ok := errors.AsType[minio.ErrorResponse](err); ok {
		// A service may quote the rejected credentials in its message.
		message := s.credentials.redact(response.Error())
		err = fmt.Errorf("%s (status %d): %s", response.Code, response.StatusCode, message)
		switch code := response.Code; {
		case code == "NoSuchKey":
			err = ErrNotFound
		case code == "NoSuchBucket":
			err = fmt.Errorf("%w: %w", ErrNoBucket, err)
		case code == "ExpiredToken", code == "InvalidToken", code == "InvalidTokenId", code == "TokenRefreshRequired",
			response.StatusCode == http.StatusUnauthorized, response.StatusCode == http.StatusForbidden:
			err = fmt.Errorf("%w: %w", ErrDenied, err)
		}
	} else if cause := context.Cause(ctx); errors.Is(cause, errStalled) || errors.Is(cause, errTimeout) {
		err = cause
	}
	return fmt.Errorf("%s %q in S3 bucket %s: %w", operation, key, s.config.Bucket, err)
}

// Put implements Store. It buffers one part at a time. Time spent reading body does not count as a stall.
func (s *S3) Put(ctx context.Context, key string, body io.Reader, sizeHint int64) error {
	ctx, done := stallable(ctx)
	defer done()
	return s.describe(ctx, "put", key, s.put(ctx, key, contextReader{ctx, body}, sizeHint))
}

func (s *S3) put(ctx context.Context, key string, body io.Reader, sizeHint int64) (err error) {
	// The extra byte detects the end of the body without growing the buffer.
	part, err := s.readPart(body, make([]byte, 0, min(max(sizeHint, 0), s.config.PartSize-1)+1))
	if err != nil {
		return err
	}
	// Content-MD5 protects the payload. Not every service supports the chunked signatures that the client would otherwise use.
	options := minio.PutObjectOptions{StorageClass: s.config.StorageClass, DisableContentSha256: true}
	if int64(len(part)) < s.config.PartSize {
		_, err := s.core.PutObject(ctx, s.config.Bucket, key, bytes.NewReader(part), int64(len(part)), contentMD5(part), "", options)
		return err
	}
	var attempts atomic.Int32
	counted := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { attempts.Add(1) }})
	id, err := s.core.NewMultipartUpload(counted, s.config.Bucket, key, options)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			// The service bills for the parts until the upload is aborted. If this attempt fails, AbortUploads removes them later.
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(s.config.StallTimeout, 5*time.Second))
			defer cancel()
			_ = s.core.AbortMultipartUpload(ctx, s.config.Bucket, key, id)
		}
	}()
	if attempts.Load() > 1 {
		// An attempt whose response was lost has created another upload, which nothing would abort once this upload succeeds. Credentials that may not
		// list uploads must not prevent the copy.
		err := s.abortUploads(ctx, key, func(upload minio.ObjectMultipartInfo) bool { return upload.Key == key && upload.UploadID != id })
		if err != nil && !errors.Is(err, ErrDenied) {
			return err
		}
	}
	var parts []minio.CompletePart
	for len(part) > 0 {
		number := len(parts) + 1
		stored, err := s.core.PutObjectPart(ctx, s.config.Bucket, key, id, number, bytes.NewReader(part), int64(len(part)),
			minio.PutObjectPartOptions{Md5Base64: contentMD5(part), DisableContentSha256: true})
		if err != nil {
			return err
		}
		parts = append(parts, minio.CompletePart{PartNumber: number, ETag: stored.ETag})
		if int64(len(part)) < s.config.PartSize {
			break
		}
		if part, err = s.readPart(body, part[:0]); err != nil {
			return err
		}
	}
	_, err = s.core.CompleteMultipartUpload(ctx, s.config.Bucket, key, id, parts, minio.PutObjectOptions{})
	return err
}

// readPart fills part up to the part size or the end of the body. Unlike io.ReadFull, it distinguishes the end of the body from a body that fails with
// io.ErrUnexpectedEOF.
func (s *S3) readPart(body io.Reader, part []byte) ([]byte, error) {
	for int64(len(part)) < s.config.PartSize {
		if len(part) == cap(part) {
			part = append(make([]byte, 0, s.config.PartSize), part...)
		}
		n, err := body.Read(part[len(part):cap(part)])
		part = part[:len(part)+n]
		if err == io.EOF {
			break
		} else if err != nil {
			return nil, err
		}
	}
	return part, nil
}

func contentMD5(data []byte) string {
	sum := md5.Sum(data)
	return base64.StdEncoding.EncodeToString(sum[:])
}

// Get implements Store.
func (s *S3) Get(ctx context.Context, key string, position, length int64) (io.ReadCloser, error) {
	if position < 0 {
		return nil, s.describe(ctx, "get", key, fmt.Errorf("invalid position %d", position))
	}
	var options minio.GetObjectOptions
	if length >= 0 && length < math.MaxInt64-position {
		// HTTP has no empty range, so an empty read requests one byte to find out whether the object exists.
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", position, position+max(length, 1)-1))
	} else if length = math.MaxInt64; position > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", position))
	}
	ctx, done := stallable(ctx)
	body, _, header, err := s.core.GetObject(ctx, s.config.Bucket, key, options)
	if err == nil && position > 0 && !strings.HasPrefix(header.Get("Content-Range"), fmt.Sprintf("bytes %d-", position)) {
		body.Close()
		err = errors.New("the service ignored the requested range")
	}
	if err != nil {
		defer done()
		if errorCode(err) == "InvalidRange" {
			return http.NoBody, nil
		}
		return nil, s.describe(ctx, "get", key, err)
	}
	return &download{io.LimitReader(body, length), body, done, func(err error) error { return s.describe(ctx, "get", key, err) }}, nil
}

// download is the body of an object.
type download struct {
	reader   io.Reader
	body     io.Closer
	done     func()
	describe func(error) error
}

func (d *download) Read(p []byte) (int, error) {
	n, err := d.reader.Read(p)
	if err != io.EOF {
		err = d.describe(err)
	}
	return n, err
}

func (d *download) Close() error {
	defer d.done()
	return d.body.Close()
}

// List implements Store.
func (s *S3) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		ctx, done := stallable(ctx)
		defer done()
		var err error
		for object := range s.core.ListObjectsIter(ctx, s.config.Bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
			if err = object.Err; err != nil {
				break
			}
			if !yield(Object{Key: object.Key, Size: object.Size, Modified: object.LastModified}, nil) {
				return
			}
		}
		// The client's iterator can end without an error when the context is canceled.
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			yield(Object{}, s.describe(ctx, "list", prefix, err))
		}
	}
}

// Delete implements Store.
func (s *S3) Delete(ctx context.Context, key string) error {
	ctx, done := stallable(ctx)
	defer done()
	err := s.core.RemoveObject(ctx, s.config.Bucket, key, minio.RemoveObjectOptions{})
	if errorCode(err) == "NoSuchKey" {
		return nil
	}
	return s.describe(ctx, "delete", key, err)
}

// AbortUploads implements Store. MinIO lists uploads only if prefix is a complete key, and expires other stale uploads itself.
func (s *S3) AbortUploads(ctx context.Context, prefix string, before time.Time) error {
	ctx, done := stallable(ctx)
	defer done()
	return s.abortUploads(ctx, prefix, func(upload minio.ObjectMultipartInfo) bool { return upload.Initiated.Before(before) })
}

func (s *S3) abortUploads(ctx context.Context, prefix string, selected func(minio.ObjectMultipartInfo) bool) error {
	var keyMarker, idMarker string
	for {
		page, err := s.core.ListMultipartUploads(ctx, s.config.Bucket, prefix, keyMarker, idMarker, "", 1000)
		if err != nil {
			return s.describe(ctx, "abort uploads below", prefix, err)
		}
		for _, upload := range page.Uploads {
			if !selected(upload) {
				continue
			}
			if err := s.core.AbortMultipartUpload(ctx, s.config.Bucket, upload.Key, upload.UploadID); err != nil && errorCode(err) != "NoSuchUpload" {
				return s.describe(ctx, "abort the upload of", upload.Key, err)
			}
		}
		if !page.IsTruncated {
			return nil
		}
		if page.NextKeyMarker == keyMarker && page.NextUploadIDMarker == idMarker {
			return s.describe(ctx, "abort uploads below", prefix, errors.New("the service returned the same page twice"))
		}
		keyMarker, idMarker = page.NextKeyMarker, page.NextUploadIDMarker
	}
}
