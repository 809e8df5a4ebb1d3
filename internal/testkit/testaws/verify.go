package testaws

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// Request is a presigned request whose signature is valid.
type Request struct {
	KeyID, Region, Host string
	// Query holds the signed parameters.
	Query url.Values
}

// Verify checks the first SASL message of a client, for AWS_MSK_IAM or OAUTHBEARER. It computes Signature Version 4 without the SDK, so that it does not
// share a mistake with the client.
func Verify(mechanism string, message []byte) (Request, error) {
	parse := parsePayload
	if mechanism == "OAUTHBEARER" {
		parse = parseToken
	}
	r, err := parse(message)
	if err != nil {
		return r, err
	}
	signature, scope := r.Query.Get("X-Amz-Signature"), strings.Split(r.Query.Get("X-Amz-Credential"), "/")
	if len(scope) != 5 || scope[3] != "kafka-cluster" || r.Query.Get("Action") != "kafka-cluster:Connect" || !r.Query.Has("User-Agent") {
		return r, fmt.Errorf("invalid parameters %v", r.Query)
	}
	r.KeyID, r.Region = scope[0], scope[2]
	r.Query.Del("X-Amz-Signature")
	r.Query.Del("User-Agent")
	canonical := fmt.Appendf(nil, "GET\n/\n%s\nhost:%s\n\nhost\n%x", r.Query.Encode(), r.Host, sha256.Sum256(nil))
	text := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", r.Query.Get("X-Amz-Date"), strings.Join(scope[1:], "/"), sha256.Sum256(canonical))
	sum := []byte("AWS4" + Secret(r.KeyID))
	for _, part := range append(scope[1:], text) {
		mac := hmac.New(sha256.New, sum)
		mac.Write([]byte(part))
		sum = mac.Sum(nil)
	}
	if hex.EncodeToString(sum) != signature {
		return r, errors.New("the signature is invalid")
	}
	return r, nil
}

func parsePayload(message []byte) (Request, error) {
	var payload map[string]string
	if json.Unmarshal(message, &payload) != nil || payload["version"] != "2020_10_22" {
		return Request{}, fmt.Errorf("invalid payload %q", message)
	}
	r := Request{Host: payload["host"], Query: url.Values{}}
	for _, name := range []string{"Action", "User-Agent", "X-Amz-Algorithm", "X-Amz-Credential", "X-Amz-Date", "X-Amz-Expires", "X-Amz-Security-Token",
		"X-Amz-Signature", "X-Amz-SignedHeaders"} {
		if value, ok := payload[strings.ToLower(name)]; ok {
			r.Query.Set(name, value)
		}
	}
	if len(payload) != len(r.Query)+2 { // The version and the host are not parameters.
		return r, fmt.Errorf("unknown field in %q", message)
	}
	return r, nil
}

func parseToken(message []byte) (Request, error) {
	text, err := base64.RawURLEncoding.DecodeString(strings.TrimSuffix(strings.TrimPrefix(string(message), "n,,\x01auth=Bearer "), "\x01\x01"))
	if err != nil {
		return Request{}, err
	}
	signed, err := url.Parse(string(text))
	if err != nil {
		return Request{}, err
	}
	return Request{Host: signed.Host, Query: signed.Query()}, nil
}
