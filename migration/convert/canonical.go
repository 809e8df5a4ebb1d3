package convert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kvorum/migration/znode"
)

// hidden replaces secrets in printed output.
const hidden = "(hidden)"

// Canonical returns the data of a znode in canonical form, so that znodes that Kafka treats as equal have the same text regardless of which
// implementation wrote them. It sorts sets, normalizes numbers, decrypts passwords with the brokers' secret, and omits the controller epoch from
// partition states. It returns "" for a znode without content, such as an empty config. If show is true, secrets are redacted so that the text can be
// printed.
func Canonical(path string, data []byte, secret string, show bool) (string, error) {
	switch {
	case len(data) == 0:
		return "", nil
	case strings.HasPrefix(path, "/config/"):
		return canonicalConfig(path, data, secret, show)
	case path == znode.ProducerIDBlockPath:
		b, err := znode.DecodeProducerIDBlock(data)
		if err != nil || b == nil {
			return "", err
		}
		return fmt.Sprint("producer IDs up to ", b.End), nil
	case strings.HasPrefix(path, znode.TokensPath+"/"):
		t, err := znode.DecodeToken(data)
		if err != nil {
			return "", err
		}
		return string(t.Encode()), nil
	case strings.HasPrefix(path, znode.TopicsPath+"/") && znode.Parent(path) == znode.TopicsPath:
		return canonicalTopic(path, data)
	case strings.HasPrefix(path, znode.TopicsPath+"/"):
		s, err := znode.DecodePartitionState(data)
		if err != nil {
			return "", err
		}
		s.ControllerEpoch = 0
		slices.Sort(s.ISR)
		return string(s.Encode()), nil
	}
	entries, err := znode.DecodeACLs(data)
	if err != nil {
		return "", err
	}
	sortEntries(entries)
	a := znode.ACLs{Entries: slices.Compact(entries)}
	return string(a.Encode()), nil
}

func canonicalTopic(path string, data []byte) (string, error) {
	t, err := znode.DecodeTopic(znode.Base(path), data)
	if err != nil {
		return "", err
	}
	for _, a := range t.Partitions {
		slices.Sort(a.Adding)
		slices.Sort(a.Removing)
	}
	return string(t.Encode()), nil
}

// canonicalConfig returns the canonical form of a config znode for a topic, broker, user, client or IP address.
func canonicalConfig(path string, data []byte, secret string, show bool) (string, error) {
	config, err := znode.DecodeConfig(data)
	if err != nil || len(config) == 0 {
		return "", err
	}
	broker := strings.HasPrefix(path, znode.BrokerConfigsPath+"/")
	for key, value := range config {
		switch {
		case broker && IsPassword(key):
			if value, err = DecodePassword(secret, value); err != nil {
				return "", fmt.Errorf("%s: %w", key, err)
			}
		case key == znode.ScramSHA256, key == znode.ScramSHA512:
		case broker, strings.HasPrefix(path, znode.TopicConfigsPath+"/"):
			continue
		default:
			config[key] = canonicalQuota(key, value)
			continue
		}
		if config[key] = value; show {
			config[key] = hidden
		}
	}
	return string(znode.EncodeConfig(config)), nil
}

// sortEntries sorts the ACL entries of a resource into canonical order.
func sortEntries(entries []znode.ACLEntry) {
	slices.SortFunc(entries, func(a, b znode.ACLEntry) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Host, b.Host),
			cmp.Compare(a.Permission, b.Permission))
	})
}
