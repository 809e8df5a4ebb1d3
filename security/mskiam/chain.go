package mskiam

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"kvorum/security/awscreds"
)

// identity is the result of the credential chain.
type identity struct {
	credentials aws.Credentials
	// region applies to the brokers whose host names contain none. It is empty if it is unknown.
	region string
}

// resolve runs the credential chain. brokerRegion may be empty.
func (o options) resolve(ctx context.Context, brokerRegion string) (identity, error) {
	cfg, err := awscreds.Load(ctx, brokerRegion, o.loadOptions()...)
	if err != nil {
		return identity{}, err
	}
	provider := cfg.Credentials
	if o.role != "" {
		client := sts.NewFromConfig(cfg, func(s *sts.Options) { s.Region = cmp.Or(o.stsRegion, s.Region) })
		provider = stscreds.NewAssumeRoleProvider(client, o.role, func(r *stscreds.AssumeRoleOptions) {
			r.RoleSessionName, r.Duration = cmp.Or(o.sessionName, awscreds.SessionName), time.Hour
			if o.externalID != "" {
				r.ExternalID = &o.externalID
			}
		})
	}
	if o.profile != "" && awscreds.IsMachineRole(provider) {
		return identity{}, fmt.Errorf("the AWS profile %q has no credentials; check the credentials file, or remove awsProfileName", o.profile)
	}
	found, err := awscreds.Retrieve(ctx, provider)
	if err != nil {
		return identity{}, err
	}
	return identity{credentials: found, region: regionOf(ctx, cfg)}, nil
}

func (o options) loadOptions() []func(*awsconfig.LoadOptions) error {
	all := []func(*awsconfig.LoadOptions) error{awsconfig.WithSharedConfigProfile(o.profile)}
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
	if cfg.Region != awscreds.GlobalRegion {
		return cfg.Region
	}
	instance, err := imds.NewFromConfig(cfg).GetRegion(ctx, nil)
	if err != nil {
		return ""
	}
	return instance.Region
}
