package znode

import (
	"fmt"
	"strconv"
	"strings"

	"kvorum/internal/kafka"
)

// The fixed paths of Kafka's znodes, relative to the chroot if there is one.
const (
	ClusterIDPath          = "/cluster/id"
	FeaturePath            = "/feature"
	ControllerPath         = "/controller"
	ControllerEpochPath    = "/controller_epoch"
	MigrationPath          = "/migration"
	BrokerIDsPath          = "/brokers/ids"
	TopicsPath             = "/brokers/topics"
	TopicConfigsPath       = "/config/topics"
	BrokerConfigsPath      = "/config/brokers"
	UserConfigsPath        = "/config/users"
	ClientConfigsPath      = "/config/clients"
	IPConfigsPath          = "/config/ips"
	ConfigChangesPath      = "/config/changes"
	DeleteTopicsPath       = "/admin/delete_topics"
	ReassignmentsPath      = "/admin/reassign_partitions"
	PreferredElectionPath  = "/admin/preferred_replica_election"
	ProducerIDBlockPath    = "/latest_producer_id_block"
	ISRChangesPath         = "/isr_change_notification"
	LogDirEventsPath       = "/log_dir_event_notification"
	LiteralACLsPath        = "/kafka-acl"
	PrefixedACLsPath       = "/kafka-acl-extended/prefixed"
	ExtendedACLsPath       = "/kafka-acl-extended"
	LiteralACLChangesPath  = "/kafka-acl-changes"
	ExtendedACLChangesPath = "/kafka-acl-extended-changes"
	TokensPath             = "/delegation_token/tokens"
	TokenChangesPath       = "/delegation_token/token_changes"
)

// The path prefixes of the sequential znodes that notify brokers of changes.
const (
	ConfigChangePrefix = ConfigChangesPath + "/config_change_"
	ACLChangePrefix    = LiteralACLChangesPath + "/acl_changes_"
	ExtendedACLPrefix  = ExtendedACLChangesPath + "/acl_changes_"
	TokenChangePrefix  = TokenChangesPath + "/token_change_"
)

// ChangePaths lists the parents of change notifications. If one does not exist, no broker watches it.
var ChangePaths = []string{ConfigChangesPath, LiteralACLChangesPath, ExtendedACLChangesPath, TokenChangesPath}

// DefaultEntity is the znode name for defaults: the cluster-wide broker config, and the quotas for users, clients and IP addresses that have none of
// their own.
const DefaultEntity = "<default>"

// Sensitive reports whether a path is under one of the roots that hold secrets (ZkData.SensitiveRootPaths): SCRAM credentials, broker passwords and
// delegation tokens.
func Sensitive(path string) bool {
	return strings.HasPrefix(path, UserConfigsPath) || strings.HasPrefix(path, BrokerConfigsPath) || strings.HasPrefix(path, TokensPath)
}

// TopicPath returns the path of a topic's znode.
func TopicPath(topic string) string { return TopicsPath + "/" + topic }

// PartitionsPath returns the path of the parent of a topic's partition znodes.
func PartitionsPath(topic string) string { return TopicPath(topic) + "/partitions" }

// PartitionPath returns the path of a partition's znode, which has no data.
func PartitionPath(topic string, id kafka.PartitionID) string {
	return PartitionsPath(topic) + "/" + strconv.Itoa(int(id))
}

// StatePath returns the path of the znode with a partition's leader and ISR.
func StatePath(topic string, id kafka.PartitionID) string { return PartitionPath(topic, id) + "/state" }

// TopicConfigPath returns the path of a topic's config znode.
func TopicConfigPath(topic string) string { return TopicConfigsPath + "/" + topic }

// BrokerPath returns the path of a live broker's ephemeral znode.
func BrokerPath(id kafka.BrokerID) string { return BrokerIDsPath + "/" + strconv.Itoa(int(id)) }

// UserClientsPath returns the path of the parent of a user's per-client quotas. user must already be sanitized.
func UserClientsPath(user string) string { return UserConfigsPath + "/" + user + "/clients" }

// ACLPath returns the path of a resource's ACL znode.
func ACLPath(p PatternType, t ResourceType, name string) string {
	return aclRoot(p) + "/" + t.String() + "/" + name
}

func aclRoot(p PatternType) string {
	if p == PatternPrefixed {
		return PrefixedACLsPath
	}
	return LiteralACLsPath
}

// Base returns the last component of a path.
func Base(path string) string { return path[strings.LastIndexByte(path, '/')+1:] }

// Parent returns a path without its last component, or "/" for a top-level znode.
func Parent(path string) string {
	if i := strings.LastIndexByte(path, '/'); i > 0 {
		return path[:i]
	}
	return "/"
}

// Sanitize escapes text for use as a znode name, as Kafka's Sanitizer does for users, clients and principals. It uses form encoding, with %20 for ' '
// and %2A for '*'.
func Sanitize(name string) string {
	var b strings.Builder
	for i := 0; i < len(name); i++ {
		if c := name[i]; plain(c) {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}

// plain reports whether Sanitize leaves c unescaped. These are the bytes that java.net.URLEncoder leaves unescaped, except for '*'.
func plain(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '.' || c == '-' || c == '_'
}

// Desanitize is the inverse of Sanitize. Like java.net.URLDecoder, it also decodes '+' as a space.
func Desanitize(name string) (string, error) {
	var b strings.Builder
	for i := 0; i < len(name); i++ {
		switch c := name[i]; c {
		case '+':
			b.WriteByte(' ')
		case '%':
			if i+2 >= len(name) {
				return "", fmt.Errorf("name %q ends with an incomplete %% escape", name)
			}
			v, err := strconv.ParseUint(name[i+1:i+3], 16, 8)
			if err != nil {
				return "", fmt.Errorf("name %q has invalid escape %q", name, name[i:i+3])
			}
			b.WriteByte(byte(v))
			i += 2
		default:
			b.WriteByte(c)
		}
	}
	return b.String(), nil
}
