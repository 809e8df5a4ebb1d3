package secure

import (
	"bytes"
	"time"

	"kvorum/listener"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/sessionepoch"
)

// standing returns the current state of the credential that a client has authenticated with. It is listener.Login.Standing.
type standing = func(now time.Time) listener.Standing

// plainStanding follows the password of a PLAIN user.
func (l *Logins) plainStanding(user, password string) standing {
	return func(time.Time) listener.Standing {
		switch current := (*l.passwords.Load())[user]; current {
		case password:
			return listener.Valid
		case "":
			return listener.Revoked
		}
		return listener.Replaced
	}
}

// scramStanding follows a SCRAM credential of an image. The stored key depends on a random salt, so a password that was set again counts as replaced.
func (l *Logins) scramStanding(from *image.Image, used *image.ScramCredential) standing {
	epoch := sessionepoch.Of(from, used.User)
	return func(time.Time) listener.Standing {
		im := l.known.Image()
		switch current := im.ScramCredential(used.User, used.Mechanism); {
		case current == nil:
			return listener.Revoked
		case sessionepoch.Of(im, used.User) != epoch:
			return listener.Withdrawn
		case !bytes.Equal(current.StoredKey, used.StoredKey):
			return listener.Replaced
		}
		return listener.Valid
	}
}

// tokenStanding follows a delegation token. A token that reaches the expiry that the session started with stays Valid, because the session then expires
// too, and the client may still re-authenticate with another token.
func (l *Logins) tokenStanding(id string, expires time.Time) standing {
	return func(now time.Time) listener.Standing {
		if t := l.known.Image().DelegationToken(id); (t == nil || !now.Before(tokenExpiry(t))) && now.Before(expires) {
			return listener.Revoked
		}
		return listener.Valid
	}
}
