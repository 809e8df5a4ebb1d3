package login

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"

	"kvorum/config"
)

// IAMMechanism is the name of Amazon MSK's own SASL mechanism. MSK also accepts a presigned request as an OAUTHBEARER token.
const IAMMechanism = "AWS_MSK_IAM"

// The callback handlers of AWS's Java library, without their package, which applications often relocate.
const (
	iamClientHandler = ".IAMClientCallbackHandler"
	iamBearerHandler = ".IAMOAuthBearerLoginCallbackHandler"
)

// ErrIAMSigning means that the client could not sign a request, because it has no AWS credentials or no region.
var ErrIAMSigning = errors.New("cannot sign the IAM authentication request")

// newIAM is nil unless the program imports package mskiam. This package does not import it, so that other programs need not link the AWS SDK.
var newIAM func(properties map[string]string) (sasl.Mechanism, error)

// RegisterIAM enables IAM authentication. Package mskiam calls it during initialization.
func RegisterIAM(create func(properties map[string]string) (sasl.Mechanism, error)) { newIAM = create }

// iamMechanism marks a mechanism for IsIAM. The name is not enough, because IAM authentication can also use OAUTHBEARER.
type iamMechanism struct{ sasl.Mechanism }

// IsIAM reports whether m, a result of [Settings.SASL], authenticates with AWS IAM.
func IsIAM(m sasl.Mechanism) bool {
	_, iam := m.(iamMechanism)
	return iam
}

// IsIAMHandler reports whether a Java class is one of the callback handlers that IAM authentication replaces.
func IsIAMHandler(class string) bool {
	return strings.HasSuffix(class, iamClientHandler) || strings.HasSuffix(class, iamBearerHandler)
}

// selectsIAM reports whether trimmed client properties specify IAM authentication.
func selectsIAM(p map[string]string) bool {
	name := p["sasl.mechanism"]
	return name == IAMMechanism || name == config.OAuthBearer && strings.HasSuffix(p["sasl.login.callback.handler.class"], iamBearerHandler)
}

func iamFromProperties(p map[string]string) (sasl.Mechanism, error) {
	if newIAM == nil {
		return nil, errors.New(`this program was built without IAM authentication for Amazon MSK; add import _ "kvorum/security/mskiam" to it`)
	}
	m, err := newIAM(p)
	if err != nil {
		return nil, err
	}
	return iamMechanism{m}, nil
}
