// Package changetext describes changes to a cluster's metadata in plain sentences, such as "retention.ms: 7 d → 1 d (topic orders)". The console's
// history and diff pages use it.
//
// Its inputs are the paths and JSON texts that package admin returns for metadata records and for the metadata tree. Secrets are already redacted in
// both.
//
//kvorum:pure
package changetext

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// Formatter returns the readable form of the value of a config or quota.
type Formatter func(name, value string) string

// location is a path in the metadata tree, split into its unescaped names.
type location []string

func locate(path string) location {
	names := strings.Split(strings.Trim(path, "/"), "/")
	for i, name := range names {
		names[i] = strings.ReplaceAll(name, "%2F", "/")
	}
	return names
}

// is reports whether the location is in the top-level directory root and has the given depth.
func (l location) is(root string, depth int) bool { return len(l) == depth && l[0] == root }

func (l location) last() string { return l[len(l)-1] }

// decode reads the known fields of a JSON object into a copy of base. Package admin generates the text, so a mismatch can only be a field of an
// unexpected type, and that field keeps its value from base.
func decode[T any](text string, base T) T {
	_ = jsondoc.Decode([]byte(text), &base)
	return base
}

// describe returns the sentence for a change to the value at path. before or after is nil if the value is absent; before is also nil if it is unknown.
func describe(format Formatter, path string, before, after *string) string {
	switch at := locate(path); {
	case at.is("configs", 4):
		if at[1] == image.ResourceController.Name() {
			if text := controllerChange(at[2], at[3], before, after); text != "" {
				return text
			}
		}
		return setting(format, at[3], before, after) + " (" + configResource(at[1], at[2]) + ")"
	case at.is("quotas", 3):
		return setting(format, at[2], before, after) + " (quota of " + strings.ReplaceAll(at[1], "=<default>", "=default") + ")"
	case at.is("features", 2):
		return "Feature " + setting(format, at[1], before, after)
	case at.is("topics", 3):
		return partitionChange(at[1]+"-"+at[2], before, after)
	case at.is("brokers", 2):
		return nodeChange("Broker "+at[1], before, after)
	case at.is("controllers", 2):
		return nodeChange("Controller "+at[1], before, after)
	case at.is("quorum", 3):
		return "Voter " + at[2] + " " + verb(before, after, "added", "changed its directory ID or address", "removed")
	case at.is("acls", 2):
		return aclChange(at[1], before, after)
	case at.is("scram", 2):
		mechanism, user, _ := strings.Cut(at[1], ":")
		return "User " + user + ": " + mechanism + " credential " + verb(before, after, "created", "changed", "deleted")
	case at[0] == "delegation-tokens":
		return tokenChange(after)
	case at.is("producer-ids", 2):
		return setting(format, "Next producer ID", before, after)
	default:
		return setting(format, strings.Join(at, "/"), before, after)
	}
}

func verb(before, after *string, added, changed, removed string) string {
	switch {
	case after == nil:
		return removed
	case before == nil:
		return added
	}
	return changed
}

// setting describes a change to a single named value.
func setting(format Formatter, name string, before, after *string) string {
	hidden := func(value *string) bool { return value != nil && *value == record.Redacted }
	show := func(value *string) string {
		if *value == "" {
			return `""`
		}
		return format(name, *value)
	}
	switch {
	case hidden(after):
		return name + " " + verb(before, after, "set", "changed", "") + ", value hidden"
	case after == nil && (before == nil || hidden(before)):
		return name + " removed"
	case after == nil:
		return name + " removed, was " + show(before)
	case before == nil || *before == *after:
		return name + " set to " + show(after)
	case show(before) == show(after): // Rounding would hide the change.
		return name + ": " + *before + " → " + *after
	}
	return name + ": " + show(before) + " → " + show(after)
}

func configResource(kind, name string) string {
	if name == "<default>" {
		return kind + " default"
	}
	return kind + " " + name
}

// node holds the fields that broker and controller registrations share.
type node struct {
	Incarnation string `json:"incarnationId"`
	Fenced      bool   `json:"fenced"`
	Shutdown    bool   `json:"inControlledShutdown"`
	Endpoints   []struct {
		Host string `json:"host"`
		Port uint16 `json:"port"`
	} `json:"endPoints"`
	LogDirs []string `json:"logDirs"`
}

func (n node) addresses() string {
	var all []string
	for _, e := range n.Endpoints {
		all = append(all, kafka.HostPort(e.Host, e.Port))
	}
	return list(all)
}

func nodeChange(name string, before, after *string) string {
	if after == nil {
		return name + " unregistered"
	}
	now := decode(*after, node{})
	if before == nil {
		return name + " registered at " + now.addresses()
	}
	was := decode(*before, node{})
	var changes []string
	if was.Incarnation != now.Incarnation {
		changes = append(changes, "restarted")
	}
	if was.addresses() != now.addresses() {
		changes = append(changes, "moved to "+now.addresses())
	}
	if was.Fenced != now.Fenced {
		changes = append(changes, fencing(now.Fenced))
	}
	if now.Shutdown && !was.Shutdown {
		changes = append(changes, startedShutdown)
	}
	if !slices.Equal(was.LogDirs, now.LogDirs) {
		changes = append(changes, onlineDirs(now.LogDirs))
	}
	return nodeSentence(name, changes)
}

const startedShutdown = "started a controlled shutdown"

func onlineDirs(dirs []string) string {
	return "now has " + count(len(dirs), "online log directory", "online log directories")
}

func fencing(fenced bool) string {
	if fenced {
		return "fenced"
	}
	return "unfenced"
}

func nodeSentence(name string, changes []string) string {
	if len(changes) == 0 {
		return name + " updated its registration"
	}
	return name + " " + strings.Join(changes, "; ")
}

func aclChange(id string, before, after *string) string {
	text := cmp.Or(after, before)
	if text == nil {
		return "ACL " + id + " deleted"
	}
	a := decode(*text, struct {
		ResourceType, PatternType, Operation, PermissionType int8
		ResourceName, Principal, Host                        string
	}{})
	resource := strings.ReplaceAll(strings.ToLower(kmsg.ACLResourceType(a.ResourceType).String()), "_", "-")
	if kmsg.ACLResourceType(a.ResourceType) != kmsg.ACLResourceTypeCluster {
		resource += ":" + a.ResourceName
	}
	if kmsg.ACLResourcePatternType(a.PatternType) == kmsg.ACLResourcePatternTypePrefixed {
		resource += "*"
	} else if a.ResourceName != "*" && strings.HasSuffix(a.ResourceName, "*") {
		resource += " (literal)"
	}
	if a.Host != "*" {
		resource += " from " + a.Host
	}
	return fmt.Sprintf("ACL %s: %s %s %s on %s", verb(before, after, "created", "created", "deleted"), kmsg.ACLPermissionType(a.PermissionType), a.Principal,
		kmsg.ACLOperation(a.Operation), resource)
}

// tokenChange cannot tell tokens apart, because their IDs are redacted.
func tokenChange(after *string) string {
	if after == nil {
		return "Delegation token removed"
	}
	t := decode(*after, struct {
		Owner   string
		Expires int64 `json:"expirationTimestamp"`
	}{})
	return "Delegation token of " + t.Owner + " issued or renewed, valid until " + time.UnixMilli(t.Expires).UTC().Format(time.DateTime) + " UTC"
}

func count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", many)
}

func list[T any](all []T) string {
	if len(all) == 0 {
		return "none"
	}
	texts := make([]string, len(all))
	for i, one := range all {
		texts[i] = fmt.Sprint(one)
	}
	return strings.Join(texts, ",")
}
