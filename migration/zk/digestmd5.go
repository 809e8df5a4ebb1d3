package zk

import (
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Login holds the SASL username and password for ZooKeeper, which brokers keep in the Client section of their JAAS file. The zero value means no
// credentials.
type Login struct{ User, Password string }

// digestMD5 is one DIGEST-MD5 (RFC 2831) authentication exchange. It is ZooKeeper's only SASL mechanism other than Kerberos. MD5 is weak, but the
// password itself is never sent.
type digestMD5 struct {
	Login
	// service is SERVICE/HOST, which is a constant in ZooKeeper clients and servers.
	service string
	// nonce is the client nonce, which is new for each exchange.
	nonce string
}

const zooKeeperService = "zookeeper/zk-sasl-md5"

// respond computes the response to a server's challenge. proof is the reply expected from the server, which proves that the server knows the
// password.
func (d digestMD5) respond(challenge string) (answer, proof string, err error) {
	c := directives(challenge)
	nonce, realm := c["nonce"], c["realm"]
	switch {
	case nonce == "":
		return "", "", errors.New("invalid DIGEST-MD5 challenge from the server")
	case c["qop"] != "" && !slices.Contains(strings.Split(c["qop"], ","), "auth"):
		return "", "", fmt.Errorf("the server requires a SASL security layer (qop=%s), which is not supported: use TLS", c["qop"])
	}
	secret := md5.Sum([]byte(latin1(d.User) + ":" + latin1(realm) + ":" + latin1(d.Password)))
	session := hash(string(secret[:]) + ":" + nonce + ":" + d.nonce)
	response := func(method string) string {
		return hash(session + ":" + nonce + ":00000001:" + d.nonce + ":auth:" + hash(method+":"+d.service))
	}
	quote := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace
	answer = fmt.Sprintf(`charset=utf-8,username="%s",realm="%s",nonce="%s",nc=00000001,cnonce="%s",digest-uri="%s",response=%s,qop=auth`,
		quote(d.User), quote(realm), quote(nonce), d.nonce, d.service, response("AUTHENTICATE"))
	return answer, "rspauth=" + response(""), nil
}

func hash(text string) string {
	sum := md5.Sum([]byte(text))
	return hex.EncodeToString(sum[:])
}

// latin1 encodes text for hashing. It uses ISO 8859-1 if every character is representable, and UTF-8 otherwise.
func latin1(text string) string {
	out := make([]byte, 0, len(text))
	for _, r := range text {
		if r > 0xff {
			return text
		}
		out = append(out, byte(r))
	}
	return string(out)
}

// directive matches a name and an optionally quoted value.
var directive = regexp.MustCompile(`([a-zA-Z-]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^",\s]*))`)

// directives parses a challenge. If there are several realms, it keeps the first.
func directives(challenge string) map[string]string {
	out := map[string]string{}
	for _, d := range directive.FindAllStringSubmatch(challenge, -1) {
		if _, seen := out[d[1]]; !seen {
			out[d[1]] = escaped.ReplaceAllString(d[2], "$1") + d[3]
		}
	}
	return out
}

var escaped = regexp.MustCompile(`\\(.)`)
