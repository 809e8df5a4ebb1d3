package bucket

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"kvorum/config"
	"kvorum/internal/backoff"
	"kvorum/security/awscreds"
)

const (
	minPartSize = 5 << 20
	// defaultRegion is the region of a bucket for which the service reports none.
	defaultRegion = "us-east-1"
	regionHeader  = "X-Amz-Bucket-Region"
)

var (
	// bucketName also allows the legacy names of Amazon S3, and the TENANT:BUCKET of Ceph.
	bucketName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:-]{1,61}[A-Za-z0-9]$`)
	// standardHost matches the global and the plain regional endpoints of Amazon S3.
	standardHost = regexp.MustCompile(`^s3(-external-1|[.-]` + awscreds.RegionPattern + `)?\.amazonaws\.com(\.cn)?$`)
	// regionalHost matches the endpoints of Amazon S3 that contain a region, including dual-stack, FIPS and interface endpoints.
	regionalHost = regexp.MustCompile(`^(?:\w+\.vpce-[^.]+\.)?s3(?:-fips)?(?:\.dualstack)?[.-](` + awscreds.RegionPattern +
		`)(?:\.vpce)?\.amazonaws\.com(?:\.cn)?$`)
	outpostsHost = regexp.MustCompile(`\.s3-outposts\.(` + awscreds.RegionPattern + `)\.amazonaws\.com$`)
)

// S3Config configures an S3 store. Only Bucket is required.
type S3Config struct {
	config.S3Store
	// StallTimeout is how long a call waits for the service to make progress. The default is one minute.
	StallTimeout time.Duration
}

// s3Endpoint holds what follows from the URL of a service.
type s3Endpoint struct {
	// base is nil if the SDK derives the endpoint from the region.
	base   *string
	region string
	amazon bool
	// virtualHosts is true if the service is known to accept the bucket in the host name.
	virtualHosts bool
	// outposts is true for S3 on Outposts, whose signatures have another service name.
	outposts bool
}

func endpointOf(u *url.URL) s3Endpoint {
	host := strings.ToLower(u.Hostname())
	e := s3Endpoint{amazon: strings.HasSuffix(strings.TrimSuffix(host, ".cn"), ".amazonaws.com")}
	if !standardHost.MatchString(host) {
		e.base = new(u.Scheme + "://" + u.Host)
	}
	if match := regionalHost.FindStringSubmatch(host); match != nil {
		e.region = match[1]
	}
	e.virtualHosts = e.base == nil || e.region != "" || host == "storage.googleapis.com" || strings.HasSuffix(host, ".aliyuncs.com") ||
		e.amazon && strings.HasPrefix(host, "s3-accelerate.")
	if match := outpostsHost.FindStringSubmatch(host); match != nil {
		e.region, e.outposts = match[1], true
	}
	return e
}

// OpenS3 validates the configuration and returns the store. It sends no request, so a broker can start while the service is down.
func OpenS3(config S3Config) (*S3, error) {
	config.PartSize = cmp.Or(config.PartSize, defaultPartSize)
	config.StallTimeout = cmp.Or(config.StallTimeout, defaultStallTimeout)
	address, err := config.EndpointURL()
	if err = cmp.Or(err, config.validate()); err != nil {
		return nil, fmt.Errorf("open S3 bucket %q: %w", config.Bucket, err)
	}
	s := &S3{config: config, endpoint: endpointOf(address)}
	s.cloud = cloud{service: s, name: "S3 bucket " + config.Bucket, partSize: config.PartSize, transport: newTransport()}
	s.transport.TLSClientConfig.InsecureSkipVerify = config.SkipCertificateCheck
	transport := checkingTransport{next: stallTransport{s.transport, config.StallTimeout, config.CallTimeout, config.AttemptTimeout}, expect: expectS3}
	if config.Region = cmp.Or(config.Region, s.endpoint.region); config.Region != "" {
		s.region.Store(&config.Region)
	} else {
		transport.onError = s.learnRegion
	}
	s.credentials = &s3Credentials{config: config.S3Store, amazon: s.endpoint.amazon, cache: awscreds.NewCache(0)}
	// The options do not come from the environment, because a variable such as AWS_ENDPOINT_URL must not move a cluster's objects.
	s.client = s3.New(s3.Options{
		Region: defaultRegion, BaseEndpoint: s.endpoint.base, UsePathStyle: config.PathStyle || !s.endpoint.virtualHosts,
		EndpointOptions: s3.EndpointResolverOptions{DisableHTTPS: address.Scheme == "http"},
		Credentials:     s.credentials, HTTPClient: newClient(transport), Retryer: retry.NewStandard(s3Retries),
		// Not every service supports the SDK's checksums, which come in trailers, or "Expect: 100-continue".
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenRequired, ResponseChecksumValidation: aws.ResponseChecksumValidationWhenRequired,
		ContinueHeaderThresholdBytes: -1, APIOptions: []func(*middleware.Stack) error{s.plainRequests},
	})
	return s, nil
}

func (c S3Config) validate() error {
	switch {
	case !bucketName.MatchString(c.Bucket):
		return errors.New("invalid bucket name: must have 3 to 63 letters, digits, dots and hyphens")
	case c.PartSize < minPartSize || c.PartSize > maxPartSize:
		return fmt.Errorf("invalid part size %d: must be between %d and %d bytes", c.PartSize, minPartSize, maxPartSize)
	case c.StallTimeout < 0:
		return fmt.Errorf("invalid stall timeout %v: must be positive", c.StallTimeout)
	case (c.AccessKeyID == "") != (c.SecretAccessKey == "") || c.SessionToken != "" && c.AccessKeyID == "":
		return errors.New("incomplete static credentials: set both the access key ID and the secret access key")
	}
	return nil
}

func s3Retries(o *retry.StandardOptions) {
	// The SDK's retry quota would replace the service's error with its own, and its delays would outlast the broker's probe.
	o.MaxAttempts, o.RateLimiter = requestAttempts, ratelimit.None
	o.Backoff = retry.BackoffDelayerFunc(func(attempt int, _ error) (time.Duration, error) {
		return rand.N(backoff.Schedule{Initial: firstRetryDelay, Max: maxRetryDelay}.Delay(max(attempt, 1))), nil
	})
	// nginx sends 499, and Cloudflare 520.
	codes := map[int]struct{}{http.StatusRequestTimeout: {}, http.StatusTooManyRequests: {}, 499: {}, 520: {}}
	o.Retryables = append(o.Retryables, retry.RetryableHTTPStatusCode{Codes: codes}, retry.RetryableErrorCode{Codes: map[string]struct{}{"ExpiredToken": {}}})
}

// plainRequests removes the SDK's own additions from a request before it is signed. Google Cloud Storage and proxies change Accept-Encoding, which
// would invalidate the signature, and some services reject the parameter x-id.
func (s *S3) plainRequests(stack *middleware.Stack) error {
	strip := func(ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler) (middleware.FinalizeOutput, middleware.Metadata, error) {
		if request, ok := in.Request.(*smithyhttp.Request); ok {
			for _, name := range []string{"Accept-Encoding", "Amz-Sdk-Invocation-Id", "Amz-Sdk-Request"} {
				request.Header.Del(name)
			}
			query := request.URL.Query()
			query.Del("x-id")
			request.URL.RawQuery = query.Encode()
			if request.URL.Path == "/"+s.config.Bucket && s.client.Options().UsePathStyle { // A proxy may route only /BUCKET/.
				request.URL.Path, request.URL.RawPath = request.URL.Path+"/", request.URL.EscapedPath()+"/"
			}
		}
		return next.HandleFinalize(ctx, in)
	}
	return stack.Finalize.Insert(middleware.FinalizeMiddlewareFunc("PlainRequest", strip), "Signing", middleware.Before)
}

// send calls an operation of the SDK in the bucket's region. It repeats the operation if the error has corrected the region.
func send[In, Out any](ctx context.Context, s *S3, operation func(context.Context, *In, ...func(*s3.Options)) (*Out, error), in *In,
	options ...func(*s3.Options),
) (*Out, error) {
	if s.region.Load() == nil {
		if err := s.findRegion(ctx); err != nil {
			return nil, err
		}
	}
	region := *s.region.Load()
	out, err := operation(ctx, in, append(options, s.inRegion(region))...)
	if err == nil || region == *s.region.Load() {
		return out, err
	}
	var body io.Reader
	switch in := any(in).(type) {
	case *s3.PutObjectInput:
		body = in.Body
	case *s3.UploadPartInput:
		body = in.Body
	}
	if body, ok := body.(io.Seeker); ok {
		if _, err := body.Seek(0, io.SeekStart); err != nil {
			return nil, err
		}
	}
	return operation(ctx, in, append(options, s.inRegion(*s.region.Load()))...)
}

func (s *S3) inRegion(region string) func(*s3.Options) {
	if !s.endpoint.amazon {
		return s3.WithSigV4SigningRegion(region) // Other services allow names that the SDK rejects.
	}
	return func(o *s3.Options) {
		if o.Region = region; s.endpoint.outposts {
			s3.WithSigV4SigningName("s3-outposts")(o)
		}
	}
}

// findRegion requests the region of a bucket that is configured without one.
func (s *S3) findRegion(ctx context.Context) error {
	anywhere, region := s.inRegion(defaultRegion), defaultRegion
	if s.endpoint.base == nil {
		anywhere = s.inRegion(awscreds.GlobalRegion)
	}
	location, err := s.client.GetBucketLocation(ctx, &s3.GetBucketLocationInput{Bucket: &s.config.Bucket}, anywhere)
	switch code := errorCode(err); {
	case err == nil && location.LocationConstraint == "EU":
		region = "eu-west-1"
	case err == nil:
		region = cmp.Or(strings.TrimSpace(string(location.LocationConstraint)), region)
	case s.region.Load() != nil: // The error named the region.
	case code == "AccessDenied", code == "Forbidden", code == "NotImplemented", code == "AuthorizationHeaderMalformed", code == "InvalidRegion":
		// Amazon S3 names the region even if it denies this request. If the default turns out to be wrong, learnRegion corrects it.
		if head, err := s.client.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: &s.config.Bucket}, anywhere); err == nil {
			region = cmp.Or(valueOf(head.BucketRegion), region)
		}
	default:
		return err
	}
	s.region.CompareAndSwap(nil, &region)
	return nil
}

// learnRegion adopts the region that an error response names.
func (s *S3) learnRegion(header http.Header, document []byte) {
	var response struct{ Region string }
	if header.Get("Server") == "AmazonSnowball" {
		response.Region = "snowball"
	}
	_ = xml.Unmarshal(document, &response) // The response may have only the header.
	if region := cmp.Or(header.Get(regionHeader), response.Region); region != "" {
		s.region.Store(&region)
	}
}
