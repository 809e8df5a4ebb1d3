package sasl

import (
	"bytes"
	"crypto/hmac"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"slices"
	"strconv"
	"strings"
)

// Credential is a stored SCRAM credential (RFC 5802) and the identity that it authenticates.
type Credential struct {
	Salt, StoredKey, ServerKey []byte
	Iterations                 int
	Identity                   Identity
}

// Scram is a SCRAM exchange without channel binding.
type Scram struct {
	Hash func() hash.Hash
	// Find returns the credential for a user name or delegation token ID. It returns nil, nil for an unknown user, and an error if the name cannot
	// authenticate for another reason. The error is not sent to the client.
	Find func(name string, token bool) (*Credential, error)
	// Nonce is a random string that is unique to this exchange. Secret is known to all brokers of the cluster but not to unauthenticated clients. It is
	// used to give unknown users the same kind of challenge as real users.
	Nonce  string
	Secret []byte

	name        string
	credential  *Credential
	rejectErr   error  // why the credential cannot authenticate; nil if it can
	nonce       string // client nonce followed by server nonce
	authMessage string // the part of the AuthMessage received so far
}

// errCredentials is returned both for a wrong password and for an unknown user.
var errCredentials = errors.New("invalid username or password")

// minIterations is the minimum iteration count of a stored credential (ScramMechanism.minIterations).
const minIterations = 4096

// maxMessageBytes limits the size of a message, because an unauthenticated client's message is retained until the exchange ends.
const maxMessageBytes = 4 << 10

// Next implements Exchange.
func (s *Scram) Next(msg []byte) (response []byte, identity *Identity, err error) {
	if len(msg) > maxMessageBytes {
		return nil, nil, fmt.Errorf("SCRAM message of %d bytes exceeds the limit of %d", len(msg), maxMessageBytes)
	}
	if s.credential == nil {
		response, err = s.begin(string(msg))
		return response, nil, err
	}
	response, err = s.finish(string(msg))
	if err != nil {
		return nil, nil, &userError{err, s.name}
	}
	return response, &s.credential.Identity, nil
}

// begin handles the client-first message, "n,[a=authzid],n=name,r=nonce[,extensions]".
func (s *Scram) begin(message string) ([]byte, error) {
	header := strings.SplitN(message, ",", 3)
	if len(header) != 3 || header[0] != "n" {
		return nil, errors.New("the first SCRAM message must begin with n,, because channel binding is not supported")
	}
	bare := strings.Split(header[2], ",")
	if strings.HasPrefix(bare[0], "m=") {
		return nil, errors.New("the client requires an unsupported SCRAM extension")
	}
	if len(bare) < 2 || !strings.HasPrefix(bare[0], "n=") || !strings.HasPrefix(bare[1], "r=") || len(bare[1]) < 3 {
		return nil, errors.New("the first SCRAM message is missing the username or nonce")
	}
	token := slices.ContainsFunc(bare[2:], func(extension string) bool { // other extensions are ignored
		return strings.EqualFold(extension, "tokenauth=true")
	})
	name, err := unescape(bare[0][2:])
	if err != nil {
		return nil, err
	}
	if other, requested := strings.CutPrefix(header[1], "a="); requested && other != bare[0][2:] {
		return nil, &userError{errAuthzID, name}
	}
	s.name, s.nonce = name, bare[1][2:]+s.Nonce
	s.credential, s.rejectErr = s.find(name, token)
	first := fmt.Sprintf("r=%s,s=%s,i=%d", s.nonce, base64.StdEncoding.EncodeToString(s.credential.Salt), s.credential.Iterations)
	s.authMessage = header[2] + "," + first + ","
	return []byte(first), nil
}

// find returns the credential of a user or token. If the name cannot authenticate, find returns the reason and a decoy credential that looks real.
// The decoy is the same on all brokers, differs between mechanisms, and has a salt like the ones that kvorum's tools generate.
func (s *Scram) find(name string, token bool) (c *Credential, rejectErr error) {
	c, err := s.Find(name, token)
	switch {
	case err != nil:
		rejectErr = err
	case c == nil:
		rejectErr = errCredentials
	case c.Iterations < minIterations:
		rejectErr = fmt.Errorf("the stored credential has %d iterations, but the minimum is %d: set the password again", c.Iterations, minIterations)
	default:
		return c, nil
	}
	salt := s.mac(s.Secret, []byte(name))[:24]
	return &Credential{
		Salt: salt, StoredKey: make([]byte, s.Hash().Size()), ServerKey: make([]byte, s.Hash().Size()), Iterations: minIterations,
	}, rejectErr
}

// finish handles the client-final message, "c=biws,r=nonce[,extensions],p=proof". Like Kafka 3, it accepts any nonce that ends with the nonce of this
// exchange, because librdkafka before 2.6.1 sends its own part twice.
func (s *Scram) finish(message string) (response []byte, err error) {
	without, encoded, found := cutLast(message, ",p=")
	fields := strings.Split(without, ",")
	if !found || len(fields) < 2 || !strings.HasPrefix(fields[0], "c=") || !strings.HasPrefix(fields[1], "r=") {
		return nil, errors.New("the final SCRAM message is missing the nonce or proof")
	}
	if !strings.HasSuffix(fields[1][2:], s.nonce) {
		return nil, errors.New("the nonce in the final SCRAM message does not match this exchange")
	}
	proof, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(proof) != s.Hash().Size() {
		return nil, errors.New("the final SCRAM message has a malformed proof")
	}
	signed := []byte(s.authMessage + without)
	clientKey := s.mac(s.credential.StoredKey, signed)
	subtle.XORBytes(clientKey, clientKey, proof)
	stored := s.Hash()
	stored.Write(clientKey)
	right := subtle.ConstantTimeCompare(stored.Sum(nil), s.credential.StoredKey) == 1
	switch {
	case s.rejectErr != nil:
		return nil, s.rejectErr
	case !right:
		return nil, errCredentials
	}
	signature := s.mac(s.credential.ServerKey, signed)
	return append([]byte("v="), base64.StdEncoding.EncodeToString(signature)...), nil
}

func (s *Scram) mac(key, text []byte) []byte {
	h := hmac.New(s.Hash, key)
	h.Write(text)
	return h.Sum(nil)
}

// cutLast splits text around the last occurrence of sep.
func cutLast(text, sep string) (before, after string, found bool) {
	i := strings.LastIndex(text, sep)
	if i < 0 {
		return text, "", false
	}
	return text[:i], text[i+len(sep):], true
}

// unescape decodes a SASL name, in which =2C is a comma and =3D is an equals sign.
func unescape(name string) (string, error) {
	var out bytes.Buffer
	for rest := name; ; {
		before, after, found := strings.Cut(rest, "=")
		out.WriteString(before)
		switch {
		case !found && out.Len() > 0:
			return out.String(), nil
		case strings.HasPrefix(after, "2C"):
			out.WriteByte(',')
		case strings.HasPrefix(after, "3D"):
			out.WriteByte('=')
		default:
			return "", errors.New("invalid SCRAM username: " + strconv.Quote(name))
		}
		rest = after[2:]
	}
}
