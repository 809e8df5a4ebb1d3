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

	"kvorum/internal/sorting"
)

// Exported is what a cluster has, as Read takes it back. No secret is in it.
type Exported struct {
	Topics map[string]ExportedTopic `json:"topics,omitempty"`
	Users  map[string]ExportedUser  `json:"users,omitempty"`
	ACLs   []ExportedACL            `json:"acls,omitempty"`
	Quotas []map[string]any         `json:"quotas,omitempty"`
}

// ExportedTopic is a topic with the configs that were set for it.
type ExportedTopic struct {
	Partitions int            `json:"partitions"`
	Replicas   int            `json:"replicas,omitempty"` // none where partitions differ
	Configs    map[string]any `json:"configs,omitempty"`  // numbers, truth values and texts
}

// ExportedUser says where the password of a user will be: no cluster tells it.
type ExportedUser struct {
	Password   string   `json:"password"`
	Mechanisms []string `json:"mechanisms"`
	Iterations int      `json:"iterations,omitempty"` // none where mechanisms differ
}

// ExportedACL are the entries of a principal that say the same of several resources.
type ExportedACL struct {
	Allow      string   `json:"allow,omitempty"`
	Deny       string   `json:"deny,omitempty"`
	Operations []string `json:"operations"`
	Resources  []any    `json:"resources"` // a word for each, or an object where no word says it
	Hosts      []string `json:"hosts,omitempty"`
}

// Export writes a state down. Topics that brokers make themselves are left out.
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
		for n := 2; variables[variable]; n++ { // a-b and a_b are two users
			variable = PasswordVariable(name) + "_" + strconv.Itoa(n)
		}
		variables[variable] = true
		e.Users[name] = exportUser(variable, s.Users[name])
	}
	e.ACLs = exportACLs(s.ACLs)
	e.Quotas = exportQuotas(s.Quotas)
	return e
}

func exportTopic(t TopicState) ExportedTopic {
	e := ExportedTopic{Partitions: len(t.Replicas), Configs: map[string]any{}}
	for key, value := range t.Configs {
		if !slices.Contains(throttled, key) {
			e.Configs[key] = plain(value)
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

// plain is a config as people write it, where YAML reads the same text back.
func plain(value string) any {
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

// exportACLs puts the resources together with which a principal may do the same.
func exportACLs(entries []ACL) []ExportedACL {
	type about struct {
		Resource
		principal, host string
		permission      kmsg.ACLPermissionType
	}
	operations := map[about][]string{}
	var order []about
	for _, a := range entries {
		of := about{a.Resource, a.Principal, a.Host, a.Permission}
		if operations[of] == nil {
			order = append(order, of)
		}
		operations[of] = append(operations[of], operationWord(a.Operation))
	}
	sorting.By(order, func(a, b about) int {
		return cmp.Or(cmp.Compare(a.principal, b.principal), -cmp.Compare(a.permission, b.permission), cmp.Compare(a.host, b.host),
			cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern))
	})
	at, all := map[string]int{}, []ExportedACL(nil)
	for _, of := range order {
		slices.Sort(operations[of])
		key := strings.Join(append([]string{of.principal, of.host, of.permission.String()}, operations[of]...), "\n")
		i, there := at[key]
		if !there {
			i = len(all)
			at[key], all = i, append(all, exportACL(of.principal, of.host, of.permission, operations[of]))
		}
		all[i].Resources = append(all[i].Resources, of.Resource.word())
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

// word is what ParseResource reads, or an object with the resource's fields where no word means it:
// a literal name may end with a *.
func (r Resource) word() any {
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
	for _, of := range sorting.Collect(maps.Keys(quotas), compareEntities) {
		if len(quotas[of]) == 0 {
			continue
		}
		one := map[string]any{}
		for name, value := range map[string]string{"user": of.User, "client": of.ClientID, "ip": of.IP} {
			if value != "" {
				one[name] = value
			}
		}
		for key, limit := range quotas[of] {
			one[key] = limit
		}
		all = append(all, one)
	}
	return all
}
