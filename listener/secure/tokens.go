package secure

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"kvorum/metadatalog/image"
	"kvorum/security"
	"kvorum/security/sasl"
)

// tokens caches the SCRAM credentials of delegation tokens. Deriving one takes a millisecond or two, and a token is typically used for many
// authentications.
type tokens struct {
	mu      sync.Mutex
	derived map[tokenLogin]*image.ScramCredential
}

type tokenLogin struct {
	id        string
	mechanism image.ScramMechanism
}

// maxDerived is the size of the cache, at about 200 bytes per entry. A full cache is cleared.
const maxDerived = 10_000

// token returns the SCRAM credential of a delegation token (KIP-48). The user name is the token ID and the password is its HMAC. A client that
// authenticates with a token acts as the token's owner.
func (l *Logins) token(id string, mechanism image.ScramMechanism, now time.Time) (*sasl.Credential, error) {
	if l.settings.TokenSecret == "" { // any client could compute the HMACs for an empty secret
		return nil, errors.New("delegation tokens are disabled because delegation.token.secret.key is not set on this node")
	}
	t := l.known.Image().DelegationToken(id)
	if t == nil {
		return nil, errors.New("delegation token not found")
	}
	ends := tokenExpiry(t)
	if ends.Sub(now) < sasl.MinLifetime {
		return nil, fmt.Errorf("the delegation token expired on %s", ends.UTC().Format(time.DateTime))
	}
	c, err := l.tokens.credential(tokenLogin{id, mechanism}, []byte(l.settings.TokenSecret))
	if err != nil {
		return nil, err
	}
	owner, isUser := strings.CutPrefix(t.Owner, "User:")
	if !isUser {
		return nil, fmt.Errorf("the delegation token's owner %s is not a User principal", t.Owner)
	}
	return credential(c, sasl.Identity{User: owner, Token: true, Expires: ends}), nil
}

func tokenExpiry(t *image.DelegationToken) time.Time {
	return time.UnixMilli(min(t.ExpirationTimestamp, t.MaxTimestamp))
}

// credential returns the cached credential of a token, or derives it.
func (t *tokens) credential(of tokenLogin, secret []byte) (*image.ScramCredential, error) {
	t.mu.Lock()
	known := t.derived[of]
	t.mu.Unlock()
	if known != nil {
		return known, nil
	}
	salt := image.TokenHMAC(secret, "salt of "+of.id)[:24]
	password := base64.StdEncoding.EncodeToString(image.TokenHMAC(secret, of.id))
	c, err := security.ScramFromPassword(of.id, of.mechanism, password, salt, security.MinScramIterations)
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.derived == nil || len(t.derived) >= maxDerived {
		t.derived = map[tokenLogin]*image.ScramCredential{}
	}
	t.derived[of] = &c
	return &c, nil
}
