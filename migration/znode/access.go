package znode

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/metadatalog/zkmode"
)

// ResourceType is Kafka's code for the resource type of an ACL.
type ResourceType int8

// The resource types, in the order in which Apache Kafka's migration reads them.
const (
	ResourceTopic           ResourceType = 2
	ResourceGroup           ResourceType = 3
	ResourceCluster         ResourceType = 4
	ResourceTransactionalID ResourceType = 5
	ResourceDelegationToken ResourceType = 6
	ResourceUser            ResourceType = 7
)

// ResourceTypes lists all resource types.
var ResourceTypes = []ResourceType{ResourceTopic, ResourceGroup, ResourceCluster, ResourceTransactionalID, ResourceDelegationToken, ResourceUser}

var resourceNames = [...]string{2: "Topic", 3: "Group", 4: "Cluster", 5: "TransactionalId", 6: "DelegationToken", 7: "User"}

// String returns the name of the type as used in paths, such as "TransactionalId".
func (t ResourceType) String() string {
	if t >= ResourceTopic && int(t) < len(resourceNames) {
		return resourceNames[t]
	}
	return fmt.Sprintf("ResourceType(%d)", int8(t))
}

// constant returns the name of the type as used in change notifications, such as "TRANSACTIONAL_ID".
func (t ResourceType) constant() string {
	var b strings.Builder
	for i, c := range t.String() {
		if i > 0 && c >= 'A' && c <= 'Z' {
			b.WriteByte('_')
		}
		b.WriteRune(c)
	}
	return strings.ToUpper(b.String())
}

// ParseResourceType parses the name of a child of /kafka-acl.
func ParseResourceType(name string) (ResourceType, error) {
	if i := slices.Index(resourceNames[:], name); i > 0 && name != "" {
		return ResourceType(i), nil
	}
	return 0, fmt.Errorf("unknown resource type %q: valid types are %s", shorten([]byte(name)), strings.Join(resourceNames[2:], ", "))
}

// PatternType is Kafka's code for how an ACL matches resource names.
type PatternType int8

// The pattern types of stored ACLs.
const (
	PatternLiteral  PatternType = 3
	PatternPrefixed PatternType = 4
)

// PatternTypes lists both pattern types.
var PatternTypes = []PatternType{PatternLiteral, PatternPrefixed}

// ACLEntry is one ACL of a resource. Operation and Permission are Kafka's codes.
type ACLEntry struct {
	Principal, Host       string
	Operation, Permission int8
}

// ACLs holds the ACLs of one resource, which are stored in one znode.
type ACLs struct {
	Pattern PatternType
	Type    ResourceType
	Name    string
	Entries []ACLEntry // no duplicates
}

// Path returns the path of the ACL znode.
func (a *ACLs) Path() string { return ACLPath(a.Pattern, a.Type, a.Name) }

// entry is the JSON form of an ACL.
type entry struct {
	Principal  string `json:"principal"`
	Permission string `json:"permissionType"`
	Host       string `json:"host"`
	Operation  string `json:"operation"`
}

// DecodeACLs decodes the ACL znode of a resource.
func DecodeACLs(data []byte) ([]ACLEntry, error) {
	if len(data) == 0 {
		return nil, nil
	}
	o, err := parseVersion(data, 1, 1)
	if err != nil {
		return nil, err
	}
	members, err := get[[]object](o, "acls")
	if err != nil {
		return nil, err
	}
	var out []ACLEntry
	seen := map[ACLEntry]bool{}
	for i, m := range members {
		e, err := readEntry(m)
		if err != nil {
			return nil, fmt.Errorf("ACL %d: %w", i, err)
		}
		if !seen[e] {
			out, seen[e] = append(out, e), true
		}
	}
	return out, nil
}

func readEntry(o object) (ACLEntry, error) {
	var texts [4]string
	for i, name := range []string{"principal", "host", "operation", "permissionType"} {
		var err error
		if texts[i], err = get[string](o, name); err != nil {
			return ACLEntry{}, err
		}
	}
	if !strings.Contains(texts[0], ":") {
		return ACLEntry{}, fmt.Errorf("invalid principal %q: expected TYPE:NAME, such as User:alice", shorten([]byte(texts[0])))
	}
	operation, err := code(zkmode.OperationNames, "operation", texts[2])
	if err != nil {
		return ACLEntry{}, err
	}
	permission, err := code(zkmode.PermissionNames, "permission", texts[3])
	if err != nil {
		return ACLEntry{}, err
	}
	return ACLEntry{Principal: texts[0], Host: texts[1], Operation: operation, Permission: permission}, nil
}

// code returns the code for a name. Like Kafka, it ignores case. Brokers do not enforce an ACL for DESCRIBE_CONFIGS, so the copy must not
// turn it into an ACL for DescribeConfigs.
func code(names []string, noun, text string) (int8, error) {
	for i, name := range names {
		if name != "" && strings.EqualFold(name, text) {
			return int8(i), nil
		}
	}
	return 0, fmt.Errorf("unknown %s %q", noun, shorten([]byte(text)))
}

// Encode encodes the ACL znode.
func (a *ACLs) Encode() []byte {
	entries := make([]entry, len(a.Entries))
	for i, e := range a.Entries {
		entries[i] = entry{e.Principal, zkmode.PermissionNames[e.Permission], e.Host, zkmode.OperationNames[e.Operation]}
	}
	return encode(struct {
		Entries []entry `json:"acls"`
		Version int     `json:"version"`
	}{entries, 1})
}

// Change returns the change notification for the ACLs: the path prefix of the sequential znode, and its data.
func (a *ACLs) Change() (prefix string, data []byte) {
	if a.Pattern == PatternLiteral {
		return ACLChangePrefix, []byte(a.Type.constant() + ":" + a.Name)
	}
	return ExtendedACLPrefix, encode(struct {
		Version int    `json:"version"`
		Type    string `json:"resourceType"`
		Name    string `json:"name"`
		Pattern string `json:"patternType"`
	}{1, a.Type.constant(), a.Name, "PREFIXED"})
}

// Token is a delegation token, stored in /delegation_token/tokens/ID. Times are in Unix milliseconds.
type Token struct {
	ID               string
	Owner, Requester string
	Renewers         []string
	Issued           int64
	Max              int64
	Expires          int64
}

// DecodeToken decodes a delegation token. Before version 3, the requester is always the owner.
func DecodeToken(data []byte) (Token, error) {
	o, err := parseVersion(data, 1, 3)
	if err != nil {
		return Token{}, err
	}
	t := Token{}
	if t.ID, err = get[string](o, "tokenId"); err != nil {
		return Token{}, err
	}
	if t.Owner, err = principal(o, "owner"); err != nil {
		return Token{}, err
	}
	t.Requester = t.Owner
	if o.has("tokenRequester") {
		if t.Requester, err = principal(o, "tokenRequester"); err != nil {
			return Token{}, err
		}
	}
	for name, into := range map[string]*int64{"issueTimestamp": &t.Issued, "maxTimestamp": &t.Max, "expiryTimestamp": &t.Expires} {
		if *into, err = o.number(name); err != nil {
			return Token{}, err
		}
	}
	renewers, err := getOr[[]string](o, "renewers", nil)
	if err != nil {
		return Token{}, err
	}
	for _, r := range renewers {
		name, err := Desanitize(r)
		if err != nil {
			return Token{}, fmt.Errorf("\"renewers\": %w", err)
		}
		t.Renewers = append(t.Renewers, name)
	}
	return t, nil
}

func principal(o object, name string) (string, error) {
	text, err := get[string](o, name)
	if err != nil {
		return "", err
	}
	text, err = Desanitize(text)
	if err != nil {
		return "", fmt.Errorf("%q: %w", name, err)
	}
	if !strings.Contains(text, ":") {
		return "", fmt.Errorf("%q has invalid principal %q: expected TYPE:NAME, such as User:alice", name, shorten([]byte(text)))
	}
	return text, nil
}

// Encode encodes a delegation token at version 3.
func (t Token) Encode() []byte {
	renewers := make([]string, len(t.Renewers))
	for i, r := range t.Renewers {
		renewers[i] = Sanitize(r)
	}
	return encode(struct {
		Version   int      `json:"version"`
		Owner     string   `json:"owner"`
		Requester string   `json:"tokenRequester"`
		Renewers  []string `json:"renewers"`
		Issued    int64    `json:"issueTimestamp"`
		Max       int64    `json:"maxTimestamp"`
		Expires   int64    `json:"expiryTimestamp"`
		ID        string   `json:"tokenId"`
	}{3, Sanitize(t.Owner), Sanitize(t.Requester), renewers, t.Issued, t.Max, t.Expires, t.ID})
}
