// Package awscreds finds AWS credentials with the AWS SDK and caches them, for the IAM authentication of Amazon MSK and for S3.
package awscreds

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/smithy-go/logging"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"kvorum/internal/bounded/readall"
)

const (
	// GlobalRegion selects the global endpoint of a service.
	GlobalRegion = "aws-global"
	// RegionPattern matches the name of an AWS region.
	RegionPattern = `[a-z]{2,4}(?:-[a-z]+){1,2}-\d+`
	// SessionName is the default name of a role session. It is a part of the principal, which must not change when a connection reauthenticates. The
	// SDK's default is a timestamp.
	SessionName = "kvorum"

	// requestTimeout limits each request to a credential source. The SDK continues a request after its caller has given up.
	requestTimeout   = 10 * time.Second
	maxResponseBytes = 1 << 20
)

// Load reads the environment and the shared files. Call it for each refresh, because the SDK never reads a rotated credentials file again.
// defaultRegion may be empty.
func Load(ctx context.Context, defaultRegion string, more ...func(*awsconfig.LoadOptions) error) (aws.Config, error) {
	client := newClient()
	cfg, err := awsconfig.LoadDefaultConfig(ctx, append([]func(*awsconfig.LoadOptions) error{
		awsconfig.WithDefaultRegion(cmp.Or(defaultRegion, GlobalRegion)),
		awsconfig.WithLogger(logging.Nop{}),
		awsconfig.WithHTTPClient(client),
		awsconfig.WithAPIOptions([]func(*middleware.Stack) error{limitResponse}),
		awsconfig.WithEndpointCredentialOptions(func(e *endpointcreds.Options) { e.HTTPClient = client }),
		// Cache needs the real expiry time.
		awsconfig.WithCredentialsCacheOptions(func(c *aws.CredentialsCacheOptions) { c.ExpiryWindow = 0 }),
		awsconfig.WithAssumeRoleCredentialOptions(func(r *stscreds.AssumeRoleOptions) { r.RoleSessionName = cmp.Or(r.RoleSessionName, SessionName) }),
		awsconfig.WithWebIdentityRoleCredentialOptions(func(r *stscreds.WebIdentityRoleOptions) { r.RoleSessionName = cmp.Or(r.RoleSessionName, SessionName) }),
	}, more...)...)
	if err != nil {
		return cfg, fmt.Errorf("load the AWS configuration: %w", err)
	}
	if aws.IsCredentialsProvider(cfg.Credentials, (*processcreds.Provider)(nil)) {
		cfg.Credentials = processProvider(cfg)
	}
	return cfg, nil
}

// processProvider returns the provider for the credential_process of a profile. The SDK's provider needs a shell, which the container image lacks.
func processProvider(cfg aws.Config) aws.CredentialsProvider {
	if _, err := exec.LookPath("sh"); err == nil || runtime.GOOS == "windows" {
		return cfg.Credentials
	}
	for _, source := range cfg.ConfigSources {
		profile, _ := source.(awsconfig.SharedConfig)
		if args := strings.Fields(profile.CredentialProcess); len(args) > 0 {
			return processcreds.NewProviderCommand(processcreds.NewCommandBuilderFunc(func(ctx context.Context) (*exec.Cmd, error) {
				return exec.CommandContext(ctx, args[0], args[1:]...), nil
			}))
		}
	}
	return cfg.Credentials
}

// WithoutFiles is like Load, but reads no shared files and selects no credentials.
func WithoutFiles(env awsconfig.EnvConfig, defaultRegion string) aws.Config {
	cfg := aws.Config{
		Region: cmp.Or(env.Region, defaultRegion, GlobalRegion), ConfigSources: []any{env}, Logger: logging.Nop{},
		HTTPClient: newClient(), APIOptions: []func(*middleware.Stack) error{limitResponse},
	}
	if env.BaseEndpoint != "" {
		cfg.BaseEndpoint = &env.BaseEndpoint
	}
	return cfg
}

func newClient() aws.HTTPClient {
	return awshttp.NewBuildableClient().WithTimeout(requestTimeout).WithTransportOptions(func(t *http.Transport) { t.DisableKeepAlives = true })
}

// limitResponse is a middleware, because the SDK applies AWS_CA_BUNDLE only to its own type of HTTP client.
func limitResponse(stack *middleware.Stack) error {
	limit := func(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (
		middleware.DeserializeOutput, middleware.Metadata, error,
	) {
		out, metadata, err := next.HandleDeserialize(ctx, in)
		if response, ok := out.RawResponse.(*smithyhttp.Response); ok && err == nil {
			defer response.Body.Close()
			var body []byte
			body, err = readall.From(response.Body, maxResponseBytes)
			response.Body = io.NopCloser(bytes.NewReader(body))
		}
		return out, metadata, err
	}
	return stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("LimitResponse", limit), middleware.After)
}

// IsMachineRole reports whether a provider uses the role of the container or the instance. The SDK selects such a provider if a profile exists but
// specifies no credentials.
func IsMachineRole(provider aws.CredentialsProvider) bool {
	return aws.IsCredentialsProvider(provider, (*endpointcreds.Provider)(nil)) || aws.IsCredentialsProvider(provider, (*ec2rolecreds.Provider)(nil))
}

// Retrieve returns a provider's credentials, or an error that contains no secret.
func Retrieve(ctx context.Context, provider aws.CredentialsProvider) (aws.Credentials, error) {
	found, err := provider.Retrieve(ctx)
	switch {
	case errors.As(err, new(*processcreds.ProviderError)): // This error can quote the output of the process, which contains the secret key.
		return found, errors.New("the credential_process of the AWS profile failed or printed invalid credentials; run it to see the cause")
	case err != nil:
		return found, fmt.Errorf("found no AWS credentials; check the AWS_* variables, the profile and the role: %w", err)
	case !found.HasKeys():
		return found, fmt.Errorf("the AWS credential source %s returned no access key", found.Source)
	}
	return found, nil
}
