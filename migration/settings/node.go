package settings

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/tokenproof"
)

// Node holds the inherited settings that one node reports. It contains no secrets.
type Node struct {
	ID kafka.NodeID `json:"id"`
	// Values omits the settings that the node does not report, because its release or its mode lacks them.
	Values map[string]Value `json:"values,omitempty"`
	// TokenSecret reports whether a controller has the brokers' delegation token secret.
	TokenSecret tokenproof.Result `json:"-"`
	// Error is the reason why the node could not be queried.
	Error string `json:"error,omitempty"`
}

// Value is one setting of a node.
type Value struct {
	// Text is the node's own value: its per-broker dynamic config, the value in its config file, or the default of its release.
	Text string `json:"value"`
	// Set is false for a default. Withheld is true if the config is set but the node does not report the value.
	Set      bool `json:"set,omitempty"`
	Withheld bool `json:"withheld,omitempty"`
	// ClusterWide is the cluster-wide dynamic config, which migrates with the metadata. It takes precedence over Text unless PerBroker is true.
	ClusterWide *string `json:"cluster_wide,omitempty"`
	PerBroker   bool    `json:"per_broker,omitempty"`
}

// String formats the value for a message.
func (v Value) String() string {
	switch {
	case v.Withheld:
		return "set"
	case v.Text == "" && !v.Set:
		return "not set"
	case v.Text == "":
		return "empty"
	}
	return v.Text
}

// matches reports whether two values are equal as far as the nodes reveal them.
func (v Value) matches(other Value) bool {
	if v.Withheld || other.Withheld {
		return v.Set == other.Set
	}
	return v.Text == other.Text
}

// NewNode extracts the settings from a node's DescribeConfigs response, which must include the synonyms.
func NewNode(id kafka.NodeID, entries []config.Entry) Node {
	// Apache Kafka lists the authorizer's configs only if they are set.
	reported := map[string]Value{superUsers: {}, allowEveryone: {Text: "false"}}
	for i := range entries {
		reported[entries[i].Name] = valueOf(&entries[i])
	}
	translate(reported)
	n := Node{ID: id, Values: map[string]Value{}}
	for name, s := range inherited {
		v, ok := reported[name]
		if !ok {
			continue
		}
		for _, f := range s.fallback[1:] {
			if v.Text != "" {
				break
			}
			v.Text, v.Set = reported[f.Name].Text, reported[f.Name].Set
			if number, err := strconv.ParseInt(v.Text, 10, 32); err == nil && f.Unit != 0 {
				v.Text = strconv.FormatInt(max(-1, number*f.Unit), 10)
			}
		}
		n.Values[name] = v
	}
	return n
}

// valueOf separates the layers of one config.
func valueOf(e *config.Entry) (v Value) {
	layers := slices.DeleteFunc(slices.Clone(e.Synonyms), func(s config.Synonym) bool { return s.Name != e.Name })
	if len(layers) == 0 {
		layers = []config.Synonym{{Value: e.Value, Source: e.Source}}
	} else if first := &layers[0]; first.Value != nil && config.HasPlaceholder(*first.Value) {
		first.Value = e.Value // Apache Kafka reports the resolved value here.
	}
	for _, s := range slices.Backward(layers) {
		text := ""
		if s.Value != nil {
			text = normalize(e.Name, *s.Value)
		}
		if s.Source == config.FromCluster {
			v.ClusterWide = &text
			continue
		}
		v.Text, v.Set, v.PerBroker = text, s.Source != config.FromDefault, s.Source == config.FromBroker
		v.Withheld = v.Set && (s.Value == nil || config.HasPlaceholder(text)) // kvorum withholds the values from config providers.
	}
	return v
}

// normalize returns the canonical form of a valid value.
func normalize(name, text string) string {
	if name == superUsers {
		var users []string
		for user := range strings.SplitSeq(text, ";") {
			if user = strings.TrimSpace(user); user != "" {
				users = append(users, user)
			}
		}
		slices.Sort(users)
		return strings.Join(slices.Compact(users), ";")
	}
	if k, known := config.Lookup(config.ScopeNode, name); known && !k.Sensitive() {
		if v, err := k.Parse(text); err == nil {
			return v.String()
		}
	}
	return strings.TrimSpace(text)
}

// translate replaces the configs of Apache Kafka 3 with their successors, and removes the configs that have no effect on the node.
func translate(reported map[string]Value) {
	for name, text := range changedDefaults {
		if v, ok := reported[name]; ok && !v.Set {
			v.Text = text
			reported[name] = v
		}
	}
	if old := reported["delegation.token.master.key"]; old.Set && !reported[tokenSecret].Set {
		reported[tokenSecret] = old
	}
	for _, name := range []string{"log.message.timestamp.before.max.ms", "log.message.timestamp.after.max.ms"} {
		if old, v := reported["log.message.timestamp.difference.max.ms"], reported[name]; old.Set && v.Text == strconv.FormatInt(math.MaxInt64, 10) {
			v.Text, v.Set = old.Text, true
			reported[name] = v
		}
	}
	if reported[authorizer].Text == "" {
		delete(reported, superUsers)
		delete(reported, allowEveryone)
	} else { // Both plans have a separate check for custom authorizers.
		reported[authorizer] = Value{Text: config.StandardAuthorizer, Set: true}
	}
	if reported["process.roles"].Text == "broker" {
		delete(reported, encoderSecret)
		delete(reported, encoderCipher)
	}
}
