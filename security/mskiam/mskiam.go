// Package mskiam implements the client side of Amazon MSK's IAM authentication, for package login. The client presigns a request with its AWS
// credentials, and sends the request as a SASL message. The AWS SDK finds the credentials and computes the signature.
//
// Import the package to enable IAM authentication in [login.FromProperties]:
//
//	import _ "kvorum/security/mskiam"
package mskiam

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"kvorum/config"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/security/awscreds"
	"kvorum/security/login"
)

const (
	payloadVersion = "2020_10_22"
	signingService = "kafka-cluster"
	// signatureSeconds is the validity of a signature. It matches AWS's libraries.
	signatureSeconds = "900"
	// clientName is the user agent.
	clientName = "kvorum"
	// maxResponseBytes limits the response of a broker.
	maxResponseBytes = 256 << 10
)

func init() {
	login.RegisterIAM(func(properties map[string]string) (sasl.Mechanism, error) { return New(properties) })
}

// Mechanism is a SASL mechanism that signs a new request for each authentication. It is safe for concurrent use.
type Mechanism struct {
	name  string
	cache *cache
}

// New returns the mechanism for client properties that specify IAM authentication. It does not look for credentials before the first authentication.
func New(properties map[string]string) (*Mechanism, error) {
	o, err := parseOptions(properties["sasl.jaas.config"])
	if err != nil {
		return nil, fmt.Errorf("sasl.jaas.config: %w", err)
	}
	return &Mechanism{name: properties["sasl.mechanism"], cache: newCache(o)}, nil
}

// Name implements sasl.Mechanism.
func (m *Mechanism) Name() string { return m.name }

// Authenticate implements sasl.Mechanism. The host may include a port.
func (m *Mechanism) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	signed, err := m.presign(ctx, host)
	if err != nil {
		// The cause is not wrapped, because callers would report a network error of a credential source as an error of the broker.
		return nil, nil, fmt.Errorf("%w: %s", login.ErrIAMSigning, err.Error())
	}
	if m.name == config.OAuthBearer {
		token := base64.RawURLEncoding.EncodeToString([]byte(signed.String() + "&User-Agent=" + clientName))
		_, message, err := oauth.Auth{Token: token}.AsMechanism().Authenticate(ctx, host)
		return bearerSession{}, message, err
	}
	payload := map[string]string{"version": payloadVersion, "host": host, "user-agent": clientName}
	for name, values := range signed.Query() {
		payload[strings.ToLower(name)] = values[0]
	}
	message, err := json.Marshal(payload)
	return payloadSession{}, message, err
}

// brokerName matches the host names of provisioned and serverless clusters, such as b-1.orders.abc123.c2.kafka.eu-west-1.amazonaws.com.
var brokerName = regexp.MustCompile(`\.kafka[a-z-]*\.(` + awscreds.RegionPattern + `)\.`)

// presign returns the signed URL that authenticates this client to a broker.
func (m *Mechanism) presign(ctx context.Context, host string) (*url.URL, error) {
	var region string
	if match := brokerName.FindStringSubmatch(strings.ToLower(host)); match != nil {
		region = match[1]
	}
	id, err := m.cache.get(ctx, region)
	if err != nil {
		return nil, err
	}
	if region = cmp.Or(region, id.region); region == "" {
		return nil, fmt.Errorf("the host name %q contains no AWS region; set AWS_REGION to the region of the cluster", host)
	}
	if m.name == config.OAuthBearer {
		host = "kafka." + region + ".amazonaws.com" // A token is valid for a whole region. The client never connects to this host.
	}
	query := url.Values{"Action": {signingService + ":Connect"}, "X-Amz-Expires": {signatureSeconds}}
	req := &http.Request{Method: http.MethodGet, URL: &url.URL{Scheme: "https", Host: host, Path: "/", RawQuery: query.Encode()}, Header: http.Header{}}
	signed, _, err := v4.NewSigner().PresignHTTP(ctx, id.credentials, req, fmt.Sprintf("%x", sha256.Sum256(nil)), signingService, region, time.Now())
	if err != nil {
		return nil, err
	}
	parsed, err := url.Parse(signed)
	if err != nil { // The parser's error quotes the signed URL.
		return nil, fmt.Errorf("%q is not a valid host name", host)
	}
	return parsed, nil
}

type payloadSession struct{}

// Challenge implements sasl.Session. A broker that accepts the request responds with the version of the protocol.
func (payloadSession) Challenge(response []byte) (bool, []byte, error) {
	var accepted struct{ Version string }
	if jsondoc.Request(maxResponseBytes).Decode(response, &accepted) != nil || accepted.Version != payloadVersion {
		return false, nil, rejection(response)
	}
	return true, nil, nil
}

type bearerSession struct{}

// Challenge implements sasl.Session. A broker that accepts the token sends an empty response (RFC 7628, 3.2).
func (bearerSession) Challenge(response []byte) (bool, []byte, error) {
	if len(response) > 0 {
		return false, nil, rejection(response)
	}
	return true, nil, nil
}

func rejection(response []byte) error {
	return fmt.Errorf("%w: the broker rejected the IAM identity with %.200q; check that its policy allows kafka-cluster:Connect",
		kerr.SaslAuthenticationFailed, response)
}
