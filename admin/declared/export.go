package declared

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/guardrail"
)

// Exported is a cluster's state in the format that Read accepts. It contains no secrets.
type Exported struct {
	Topics     map[string]ExportedTopic  `json:"topics,omitempty"`
	Users      map[string]ExportedUser   `json:"users,omitempty"`
	ACLs       []ExportedACL             `json:"acls,omitempty"`
	Quotas     []map[string]any          `json:"quotas,omitempty"`
	Guardrails map[string]guardrail.Rule `json:"guardrails,omitempty"`
}

// ExportedTopic is a topic with its config overrides.
type ExportedTopic struct {
	Partitions int            `json:"partitions"`
	Replicas   int            `json:"replicas,omitempty"` // omitted if it differs between partitions
	Configs    map[string]any `json:"configs,omitempty"`  // numbers, booleans and strings
}

// ExportedUser is a SCRAM user. Password refers to an environment variable, because a cluster never returns passwords.
type ExportedUser struct {
	Password   string   `json:"password"`
	Mechanisms []string `json:"mechanisms"`
	Iterations int      `json:"iterations,omitempty"` // omitted if it differs between mechanisms
}

// ExportedACL groups the ACLs of a principal that differ only in their resource.
type ExportedACL struct {
	Allow      string   `json:"allow,omitempty"`
	Deny       string   `json:"deny,omitempty"`
	Operations []string `json:"operations"`
	Resources  []any    `json:"resources"` // strings, or objects if the string form would be ambiguous
	Hosts      []string `json:"hosts,omitempty"`
}

// Export converts a state to the file format. It omits internal topics.
func Export(s *State) *Exported {
	e := &Exported{Topics: map[string]ExportedTopic{}, Users: map[string]ExportedUser{}}
	for name, t := range s.Topics {
		if !t.Internal {
			e.Topics[name] = exportTopic(t)
		}
	}
	variables := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(s.Users)) {
		variable := PasswordVariable(name)
		for n := 2; variables[variable]; n++ { // Users a-b and a_b would otherwise share a variable.
			variable = PasswordVariable(name) + "_" + strconv.Itoa(n)
		}
		variables[variable] = true
		e.Users[name] = exportUser(variable, s.Users[name])
	}
	e.ACLs = exportACLs(s.ACLs)
	e.Quotas = exportQuotas(s.Quotas)
	e.Guardrails = exportGuardrails(s.Guardrails)
	return e
}

func exportTopic(t TopicState) ExportedTopic {
	e := ExportedTopic{Partitions: len(t.Replicas), Configs: map[string]any{}}
	for key, value := range t.Configs {
		if !slices.Contains(throttleConfigs, key) {
			e.Configs[key] = typedValue(value)
		}
	}
	for i, replicas := range t.Replicas {
		if i > 0 && len(replicas) != e.Replicas {
			e.Replicas = 0
			break
		}
		e.Replicas = len(replicas)
	}
	return e
}

var plainNumber = regexp.MustCompile(`^-?(0|[1-9][0-9]{0,18})(\.[0-9]{1,9})?$`)

// typedValue returns a config value as a boolean or number if YAML reads that back as the same text, and otherwise as a string.
func typedValue(value string) any {
	switch {
	case value == "true" || value == "false":
		return value == "true"
	case plainNumber.MatchString(value):
		return json.Number(value)
	}
	return value
}

func exportUser(variable string, credentials []Credential) ExportedUser {
	e := ExportedUser{Password: "env:" + variable}
	for i, c := range credentials {
		e.Mechanisms = append(e.Mechanisms, c.Mechanism)
		if i == 0 {
			e.Iterations = c.Iterations
		} else if e.Iterations != c.Iterations {
			e.Iterations = 0
		}
	}
	return e
}

// exportACLs groups the resources that have the same principal, host, permission and operations.
func exportACLs(entries []ACL) []ExportedACL {
	type aclKey struct {
		Resource
		principal, host string
		permission      kmsg.ACLPermissionType
	}
	operations := map[aclKey][]string{}
	var order []aclKey
	for _, a := range entries {
		of := aclKey{a.Resource, a.Principal, a.Host, a.Permission}
		if operations[of] == nil {
			order = append(order, of)
		}
		operations[of] = append(operations[of], operationName(a.Operation))
	}
	slices.SortFunc(order, func(a, b aclKey) int {
		return cmp.Or(cmp.Compare(a.principal, b.principal), -cmp.Compare(a.permission, b.permission), cmp.Compare(a.host, b.host),
			cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern))
	})
	at, all := map[string]int{}, []ExportedACL(nil)
	for _, of := range order {
		slices.Sort(operations[of])
		key := strings.Join(append([]string{of.principal, of.host, of.permission.String()}, operations[of]...), "\n")
		i, exists := at[key]
		if !exists {
			i = len(all)
			at[key], all = i, append(all, exportACL(of.principal, of.host, of.permission, operations[of]))
		}
		all[i].Resources = append(all[i].Resources, of.Resource.exportValue())
	}
	return all
}

func exportACL(principal, host string, permission kmsg.ACLPermissionType, operations []string) ExportedACL {
	e := ExportedACL{Operations: operations}
	if permission == kmsg.ACLPermissionTypeDeny {
		e.Deny = principal
	} else {
		e.Allow = principal
	}
	if host != "*" {
		e.Hosts = []string{host}
	}
	return e
}

// exportValue returns the string that ParseResource parses to r. If there is none, as for a literal name that ends with *, it returns an object with
// the resource's fields.
func (r Resource) exportValue() any {
	kind := strings.ToLower(strings.ReplaceAll(r.Type.String(), "_", "-"))
	text := kind + ":" + r.Name
	if r.Type == kmsg.ACLResourceTypeCluster {
		text = kind
	} else if r.Pattern == kmsg.ACLResourcePatternTypePrefixed {
		text += "*"
	}
	if back, err := ParseResource(text); err == nil && back == r {
		return text
	}
	return map[string]string{"type": kind, "name": r.Name, "pattern": strings.ToLower(r.Pattern.String())}
}

func exportQuotas(quotas map[QuotaEntity]map[string]float64) []map[string]any {
	var all []map[string]any
	for _, of := range slices.SortedFunc(maps.Keys(quotas), compareEntities) {
		if len(quotas[of]) == 0 {
			continue
		}
		quota := map[string]any{}
		for name, value := range map[string]string{"user": of.User, "client": of.ClientID, "ip": of.IP} {
			if value != "" {
				quota[name] = value
			}
		}
		for key, limit := range quotas[of] {
			quota[key] = limit
		}
		all = append(all, quota)
	}
	return all
}
