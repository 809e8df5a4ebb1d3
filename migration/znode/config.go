package znode

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
)

// DecodeConfig decodes a znode under /config. It holds the configs of a topic or broker, the quotas of a user, client or IP address, or a user's
// SCRAM credentials. An empty znode, such as the parent of a user's clients, has no configs.
func DecodeConfig(data []byte) (map[string]string, error) {
	if len(data) == 0 {
		return nil, nil
	}
	o, err := parseVersion(data, 1, 1)
	if err != nil {
		return nil, err
	}
	return get[map[string]string](o, "config")
}

// EncodeConfig encodes a znode under /config.
func EncodeConfig(config map[string]string) []byte {
	if config == nil {
		config = map[string]string{}
	}
	return encode(struct {
		Version int               `json:"version"`
		Config  map[string]string `json:"config"`
	}{1, config})
}

// EncodeConfigChange encodes a config change notification. entity is the path of the changed znode without the "/config/" prefix.
func EncodeConfigChange(entity string) []byte {
	return encode(struct {
		Version int    `json:"version"`
		Entity  string `json:"entity_path"`
	}{2, entity})
}

// The config names under which a user's znode stores SCRAM credentials alongside quotas.
const (
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
)

// Scram is one SCRAM credential (ScramCredentialUtils). Its contents are secret.
type Scram struct {
	Salt, StoredKey, ServerKey []byte
	Iterations                 int32
}

// DecodeScram decodes a SCRAM credential.
func DecodeScram(text string) (Scram, error) {
	fields := map[string]string{}
	for part := range strings.SplitSeq(text, ",") {
		name, value, ok := strings.Cut(part, "=")
		if _, again := fields[name]; !ok || again {
			// omits the text, which is secret
			return Scram{}, fmt.Errorf("invalid SCRAM credential: expected salt=,stored_key=,server_key=,iterations= with each field once")
		}
		fields[name] = value
	}
	var s Scram
	for name, into := range map[string]*[]byte{"salt": &s.Salt, "stored_key": &s.StoredKey, "server_key": &s.ServerKey} {
		value, err := base64.StdEncoding.DecodeString(fields[name])
		if _, ok := fields[name]; !ok || err != nil || len(value) == 0 && name != "salt" { // Kafka allows an empty salt.
			return Scram{}, fmt.Errorf("invalid SCRAM credential: %s is missing or is not base64", name)
		}
		*into = value
	}
	n, err := strconv.ParseInt(fields["iterations"], 10, 32)
	if err != nil || n <= 0 || len(fields) != 4 {
		return Scram{}, fmt.Errorf("invalid SCRAM credential: expected only a salt, two keys and a positive iteration count")
	}
	s.Iterations = int32(n)
	return s, nil
}

// Encode encodes a SCRAM credential.
func (s Scram) Encode() string {
	b := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("salt=%s,stored_key=%s,server_key=%s,iterations=%d", b(s.Salt), b(s.StoredKey), b(s.ServerKey), s.Iterations)
}
