package zkmode

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strings"
	"unicode/utf8"

	"kvorum/metadatalog/image"
)

// The names of Kafka 3.9's ACL operations and permissions in znodes, indexed by code. "Any" is omitted because it occurs only in filters.
var (
	OperationNames = []string{
		2: "All", 3: "Read", 4: "Write", 5: "Create", 6: "Delete", 7: "Alter", 8: "Describe", 9: "ClusterAction",
		10: "DescribeConfigs", 11: "AlterConfigs", 12: "IdempotentWrite", 13: "CreateTokens", 14: "DescribeTokens",
	}
	PermissionNames = []string{2: "Deny", 3: "Allow"}
)

// CheckName returns an error if name is not a valid znode name (PathUtils.validatePath). Java represents characters above U+FFFF as surrogate pairs,
// which ZooKeeper rejects.
func CheckName(name string) error {
	switch {
	case name == "", name == ".", name == "..":
		return fmt.Errorf("ZooKeeper does not allow the znode name %q", name)
	case strings.Contains(name, "/"):
		return fmt.Errorf("ZooKeeper does not allow / in the znode name %.40q", name)
	}
	for _, r := range name {
		if r <= 0x1f || r >= 0x7f && r <= 0x9f || r >= 0xd800 && r <= 0xf8ff || r >= 0xfff0 {
			return fmt.Errorf("ZooKeeper does not allow the character %U in the znode name %.40q", r, name)
		}
	}
	return nil
}

// checkText rejects bytes that Java would decode as replacement characters.
func checkText(texts ...string) error {
	for _, text := range texts {
		if !utf8.ValidString(text) {
			return errors.New("brokers in ZooKeeper mode read only valid UTF-8")
		}
	}
	return nil
}

// CheckACL checks an ACL. Unlike user names, resource names are not escaped in znode paths.
func CheckACL(a *image.ACL) error {
	if int(a.Operation) >= len(OperationNames) {
		return fmt.Errorf("brokers in ZooKeeper mode do not support ACL operation %d", a.Operation)
	}
	return cmp.Or(CheckName(a.ResourceName), checkText(a.Principal, a.Host))
}

// CheckEntityName checks a user name or client ID. Escaping makes every name a valid znode name, except for the two relative paths.
func CheckEntityName(name string) error {
	if name == "." || name == ".." {
		return CheckName(name)
	}
	return checkText(name)
}

// IsIntegerQuota reports whether brokers parse a quota with Long.parseLong or Integer.parseInt, and fail to start on any other notation.
func IsIntegerQuota(key string) bool {
	return key == "producer_byte_rate" || key == "consumer_byte_rate" || key == "connection_creation_rate"
}

// CheckQuota checks one quota of an entity.
func CheckQuota(e image.QuotaEntity, key string, value float64) error {
	switch {
	case strings.Contains(e.IP.Name, ":"): // The Admin API escapes the colons, and the config handler does not.
		return errors.New("brokers in ZooKeeper mode cannot look up or remove the quota of an IPv6 address")
	case IsIntegerQuota(key) && value != math.Trunc(value):
		return errors.New("brokers in ZooKeeper mode read this quota only as an integer")
	}
	return cmp.Or(CheckEntityName(e.User.Name), CheckEntityName(e.ClientID.Name))
}

// CheckCredential checks a SCRAM credential.
func CheckCredential(user string, salt []byte) error {
	// A user's znode holds two credentials, and base64 adds a third to each salt.
	return cmp.Or(CheckEntityName(user), CheckGrowth(0, 3*len(salt)))
}

// CheckToken checks the principals of a delegation token.
func CheckToken(principals []string) error {
	size := 0
	for _, p := range principals {
		size += 3*len(p) + len(`"",`) // Escaping can triple the length.
	}
	return cmp.Or(checkText(principals...), CheckGrowth(0, size))
}
