package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"kvorum/config"
	"kvorum/config/objectstore"
	"kvorum/internal/bounded/readall"
	"kvorum/internal/textfile"
	"kvorum/security/awscreds"
)

// s3Credentials selects the source of credentials that the configs specify.
type s3Credentials struct {
	config config.S3Store
	amazon bool
	cache  *awscreds.Cache
	// hadProfile is true once the profile has specified credentials. The cache serializes the calls that use it.
	hadProfile bool
}

// Retrieve implements aws.CredentialsProvider.
func (c *s3Credentials) Retrieve(ctx context.Context) (aws.Credentials, error) {
	found, err := c.cache.Get(ctx, c.resolve)
	return found, noCredentials(ctx, err)
}

func (c *s3Credentials) resolve(ctx context.Context) (aws.Credentials, error) {
	if c.config.AccessKeyID != "" {
		return aws.Credentials{AccessKeyID: c.config.AccessKeyID, SecretAccessKey: c.config.SecretAccessKey, SessionToken: c.config.SessionToken}, nil
	} else if c.config.CredentialsFile != "" {
		return readCredentialsFile(c.config.CredentialsFile)
	}
	env, err := awsconfig.NewEnvConfig()
	switch source := c.config.Credentials; {
	case env.Credentials.HasKeys() && (source == objectstore.DefaultChain || source == objectstore.Environment):
		return env.Credentials, nil
	case err != nil:
		return aws.Credentials{}, err
	case source == objectstore.Environment:
		return aws.Credentials{}, errors.New("found no credentials in the environment; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	provider, err := c.provider(ctx, env)
	if err != nil {
		return aws.Credentials{}, err
	}
	return awscreds.Retrieve(ctx, provider)
}

// provider returns the SDK's provider for the profile or, if that is allowed, for the role.
func (c *s3Credentials) provider(ctx context.Context, env awsconfig.EnvConfig) (aws.CredentialsProvider, error) {
	var region string
	if c.amazon { // The region selects the endpoint of STS.
		region = c.config.Region
	}
	if c.config.Credentials == objectstore.Role {
		return roleProvider(ctx, region, env)
	}
	profile := cmp.Or(env.SharedConfigProfile, awsconfig.DefaultSharedConfigProfile)
	cfg, err := awscreds.Load(ctx, region, awsconfig.WithSharedConfigProfile(profile))
	missing, _ := errors.AsType[awsconfig.SharedConfigProfileNotExistError](err)
	switch {
	case err != nil && missing.Profile != profile:
		return nil, err
	case err == nil && !awscreds.IsMachineRole(cfg.Credentials):
		c.hadProfile = true
		return cfg.Credentials, nil
	case c.hadProfile, c.config.Credentials == objectstore.Profile:
		// The file may be in the middle of a rewrite. Continuing with the role would change the identity.
		return nil, fmt.Errorf("found no credentials in the AWS profile %q; check ~/.aws/credentials and ~/.aws/config", profile)
	case !c.amazon:
		// Another service would not accept the role's credentials, and must not receive its session token.
		return nil, fmt.Errorf("found no credentials in the environment or the AWS profile %q; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", profile)
	case err != nil && env.SharedConfigProfile != "": // The SDK's chain requires any profile that AWS_PROFILE names.
		return roleProvider(ctx, region, env)
	}
	cfg, err = awscreds.Load(ctx, region)
	return cfg.Credentials, err
}

// roleProvider serves the provider classes that select a role. The SDK's chain has no option to skip the keys in the environment and the profile.
func roleProvider(ctx context.Context, region string, env awsconfig.EnvConfig) (aws.CredentialsProvider, error) {
	cfg, err := awscreds.Load(ctx, region, awsconfig.WithCredentialsProvider(aws.AnonymousCredentials{}))
	if errors.As(err, new(awsconfig.SharedConfigProfileNotExistError)) {
		cfg = awscreds.WithoutFiles(env, region)
	} else if err != nil {
		return nil, err
	}
	endpoint, token := env.ContainerCredentialsEndpoint, env.ContainerAuthorizationToken
	switch {
	case env.WebIdentityTokenFilePath != "":
		return stscreds.NewWebIdentityRoleProvider(sts.NewFromConfig(cfg), env.RoleARN, stscreds.IdentityTokenFile(env.WebIdentityTokenFilePath),
			func(o *stscreds.WebIdentityRoleOptions) {
				o.RoleSessionName = cmp.Or(env.RoleSessionName, awscreds.SessionName)
			}), nil
	case env.ContainerCredentialsRelativePath != "":
		endpoint = "http://169.254.170.2" + env.ContainerCredentialsRelativePath // This is the address of the ECS agent.
	case endpoint == "":
		return ec2rolecreds.New(func(o *ec2rolecreds.Options) { o.Client = imds.NewFromConfig(cfg) }), nil
	case !mayReceiveToken(endpoint):
		return nil, errors.New("AWS_CONTAINER_CREDENTIALS_FULL_URI must use HTTPS, a loopback address or the address of the ECS or EKS agent")
	}
	if path := os.Getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"); path != "" {
		text, err := readall.File(path)
		if err != nil {
			return nil, err
		}
		token = strings.TrimSpace(string(text))
	}
	return endpointcreds.New(endpoint, func(o *endpointcreds.Options) {
		o.HTTPClient, o.APIOptions, o.AuthorizationToken = cfg.HTTPClient, cfg.APIOptions, token
	}), nil
}

// mayReceiveToken applies the rule of the SDK's chain to a container's endpoint, so that its token never crosses the network without TLS.
func mayReceiveToken(endpoint string) bool {
	u, err := url.Parse(endpoint)
	return err == nil && (u.Scheme == "https" || net.ParseIP(u.Hostname()).IsLoopback() ||
		slices.Contains([]string{"localhost", "169.254.170.2", "169.254.170.23", "fd00:ec2::23"}, u.Hostname()))
}

// readCredentialsFile reads the file that the plugin's aws.credentials.file names.
func readCredentialsFile(path string) (aws.Credentials, error) {
	text, err := textfile.ReadProperties(path)
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("found no credentials: %w", err)
	}
	properties, err := config.Parse(text)
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("%s: %w", path, err)
	}
	values := properties.Map()
	get := func(name string) string {
		return strings.TrimSpace(cmp.Or(values["rsm.config.storage.aws."+name], values["aws."+name]))
	}
	found := aws.Credentials{AccessKeyID: get("access.key.id"), SecretAccessKey: get("secret.access.key"), SessionToken: get("session.token")}
	if !found.HasKeys() {
		return aws.Credentials{}, fmt.Errorf("%s must set aws.access.key.id and aws.secret.access.key", path)
	}
	return found, nil
}
