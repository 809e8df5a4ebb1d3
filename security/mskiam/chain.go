package mskiam

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go/logging"
	"github.com/aws/smithy-go/middleware"
)

const (
	// globalRegion selects the global endpoint of STS.
	globalRegion = "aws-global"
	// requestTimeout limits each request to a credential source. The SDK continues a request after its caller has given up.
	requestTimeout = 10 * time.Second
)

// identity is the result of the credential chain.
type identity struct {
	credentials aws.Credentials
	// region applies to the brokers whose host names contain none. It is empty if it is unknown.
	region string
}

// resolve runs the credential chain. It loads the configuration each time, because the SDK would never read a rotated credentials file again.
// brokerRegion may be empty.
func (o options) resolve(ctx context.Context, brokerRegion string) (identity, error) {
	cfg, err := awsconfig.LoadDefaultConfig(ctx, o.loadOptions(brokerRegion)...)
	if err != nil {
		return identity{}, fmt.Errorf("load the AWS configuration: %w", err)
	}
	provider := cfg.Credentials
	if o.role != "" {
		client := sts.NewFromConfig(cfg, func(s *sts.Options) { s.Region = cmp.Or(o.stsRegion, s.Region) })
		provider = stscreds.NewAssumeRoleProvider(client, o.role, func(r *stscreds.AssumeRoleOptions) {
			r.RoleSessionName, r.Duration = cmp.Or(o.sessionName, clientName), time.Hour
			if o.externalID != "" {
				r.ExternalID = &o.externalID
			}
		})
	}
	found, err := provider.Retrieve(ctx)
	if errors.As(err, new(*processcreds.ProviderError)) { // This error can quote the output of the process, which contains the secret key.
		return identity{}, errors.New("the credential_process of the AWS profile failed or printed invalid credentials; run it to see the cause")
	} else if err != nil {
		return identity{}, fmt.Errorf("found no AWS credentials; check the AWS_* variables, the profile and the role: %w", err)
	}
	// The SDK continues with the machine's identity if a profile exists but specifies no credentials.
	if o.profile != "" && (found.Source == endpointcreds.ProviderName || found.Source == ec2rolecreds.ProviderName) {
		return identity{}, fmt.Errorf("the AWS profile %q has no credentials; check the credentials file, or remove awsProfileName", o.profile)
	}
	return identity{credentials: found, region: regionOf(ctx, cfg)}, nil
}

func (o options) loadOptions(brokerRegion string) []func(*awsconfig.LoadOptions) error {
	client := awshttp.NewBuildableClient().WithTimeout(requestTimeout).WithTransportOptions(func(t *http.Transport) { t.DisableKeepAlives = true })
	all := []func(*awsconfig.LoadOptions) error{
		awsconfig.WithSharedConfigProfile(o.profile),
		awsconfig.WithDefaultRegion(cmp.Or(brokerRegion, globalRegion)),
		awsconfig.WithLogger(logging.Nop{}),
		awsconfig.WithHTTPClient(client),
		awsconfig.WithAPIOptions([]func(*middleware.Stack) error{limitResponses}),
		awsconfig.WithEndpointCredentialOptions(func(e *endpointcreds.Options) { e.HTTPClient = client }),
		// The cache of this package needs the real expiry time.
		awsconfig.WithCredentialsCacheOptions(func(c *aws.CredentialsCacheOptions) { c.ExpiryWindow = 0 }),
		// The session name is a part of the principal, which must not change when a connection reauthenticates. The SDK's default is a timestamp.
		awsconfig.WithAssumeRoleCredentialOptions(func(r *stscreds.AssumeRoleOptions) { r.RoleSessionName = cmp.Or(r.RoleSessionName, clientName) }),
		awsconfig.WithWebIdentityRoleCredentialOptions(func(r *stscreds.WebIdentityRoleOptions) { r.RoleSessionName = cmp.Or(r.RoleSessionName, clientName) }),
	}
	if o.accessKeyID != "" {
		all = append(all, awsconfig.WithCredentialsProvider(credentials.NewStaticCredentialsProvider(o.accessKeyID, o.secretAccessKey, o.sessionToken)))
	}
	if o.fips == "true" {
		all = append(all, awsconfig.WithUseFIPSEndpoint(aws.FIPSEndpointStateEnabled))
	}
	return all
}

// regionOf returns the configured region, or else the region of the EC2 instance, or else "".
func regionOf(ctx context.Context, cfg aws.Config) string {
	if cfg.Region != globalRegion {
		return cfg.Region
	}
	instance, err := imds.NewFromConfig(cfg).GetRegion(ctx, nil)
	if err != nil {
		return ""
	}
	return instance.Region
}
