package settings

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/metadatalog/tokenproof"
)

// The names of the checks. The prefixes are followed by a config name, so that the operator accepts each difference separately.
const (
	CheckComplete  = "settings"
	checkRecorded  = "controller-settings"
	CheckWithheld  = "setting-withheld"
	differsPrefix  = "setting:"
	conflictPrefix = "setting-conflict:"
)

// Difference is a setting that differs, or that could not be compared.
type Difference struct {
	Check    string
	Blocks   bool
	Text, Do string
}

// Source holds the nodes that applied the settings before the migration.
type Source struct {
	Migration Migration
	Nodes     []Node
}

func (s Source) role() string {
	if s.Migration == FromZooKeeper {
		return "broker"
	}
	return "old controller"
}

// variant is one value of a setting, and the nodes that have it.
type variant struct {
	Value
	nodes []string
}

// variants groups nodes by their value, with the most common value first. It skips the nodes for which value returns false.
func variants(nodes []Node, value func(Node) (Value, bool)) (all []variant) {
	for _, n := range nodes {
		v, ok := value(n)
		if !ok {
			continue
		}
		i := slices.IndexFunc(all, func(other variant) bool { return other.matches(v) })
		if i < 0 {
			i, all = len(all), append(all, variant{Value: v})
		}
		if all[i].Withheld {
			all[i].Value = v // A kvorum broker reports some values that Apache Kafka withholds.
		}
		all[i].nodes = append(all[i].nodes, fmt.Sprint(n.ID))
	}
	slices.SortStableFunc(all, func(a, b variant) int { return len(b.nodes) - len(a.nodes) })
	return all
}

func (s Source) variants(name string) []variant {
	return variants(s.Nodes, func(n Node) (Value, bool) {
		v, ok := n.Values[name]
		return v, ok
	})
}

func format(all []variant, role string) string {
	var parts []string
	for _, v := range all {
		parts = append(parts, fmt.Sprintf("%s on %s %s", v.Value, role, strings.Join(v.nodes, ", ")))
	}
	return strings.Join(parts, " and ")
}

// unsupported returns an error if kvorum rejects a value.
func unsupported(name string, v Value) error {
	if v.Withheld || v.Text == inherited[name].defaultText {
		return nil
	}
	_, err := keyOf(name).Parse(v.Text)
	return err
}

// line formats a value for a properties file.
func line(name string, v Value) string { return name + "=" + strings.ReplaceAll(v.Text, `\`, `\\`) }

// UsesTokens reports whether a source node has a delegation token secret.
func (s Source) UsesTokens() bool {
	return slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Values[tokenSecret].Set })
}

// Lines returns the config lines that give a kvorum controller the settings of the source. If the nodes disagree, it uses the most common value.
// placeholder stands for a withheld value.
func (s Source) Lines(placeholder string) (lines []string) {
	for _, name := range s.Migration.names() {
		switch all := s.variants(name); {
		case len(all) == 0 || unsupported(name, all[0].Value) != nil:
		case all[0].Withheld:
			lines = append(lines, name+"="+placeholder)
		case all[0].Text != inherited[name].defaultText || all[0].Set && changedDefaults[name] != "":
			lines = append(lines, line(name, all[0].Value))
		}
	}
	return lines
}

// Check reports the settings that cannot carry over, and the settings in which a controller differs from the source. controllers is empty if the new
// controllers are not running yet.
func (s Source) Check(controllers []Node) []Difference {
	out := unreachable(s.Nodes, s.role())
	if s.Migration == FromKRaft { // These errors come from a saved plan, and the old controllers must stay stopped.
		for i := range out {
			out[i].Check, out[i].Do = checkRecorded, "the saved plan lacks these configs; compare the old and new config files, then pass --allow "+checkRecorded
		}
	}
	out = append(out, unreachable(controllers, "controller")...)
	for _, name := range s.Migration.names() {
		all := s.variants(name)
		if len(all) == 0 {
			continue
		}
		out = append(out, s.conflict(name, all)...)
		if err := unsupported(name, all[0].Value); err != nil {
			out = append(out, Difference{differsPrefix + name, true,
				fmt.Sprintf("%s is %s, which kvorum controllers do not accept: %v", name, format(all[:1], s.role()), err),
				"change the value, or accept the difference with --allow " + differsPrefix + name})
			continue
		}
		for i := range all {
			// A controller must have the value in the plan: the value of the old controller that it replaces, or else the most common value.
			heirs := slices.DeleteFunc(slices.Clone(controllers), func(n Node) bool {
				replaced := slices.IndexFunc(all, func(v variant) bool { return s.Migration == FromKRaft && slices.Contains(v.nodes, fmt.Sprint(n.ID)) })
				return max(0, replaced) != i
			})
			out = append(out, s.compare(name, all[i], heirs)...)
		}
	}
	return out
}

func unreachable(nodes []Node, role string) (out []Difference) {
	for _, n := range nodes {
		if n.Error != "" {
			out = append(out, Difference{CheckComplete, true, fmt.Sprintf("cannot read the configs of %s %d: %s", role, n.ID, n.Error),
				"check that the node is running and reachable from this host, and that the principal has DESCRIBE_CONFIGS on the cluster"})
		}
	}
	return out
}

// conflict reports a setting for which no value on the controllers would match every source node.
func (s Source) conflict(name string, all []variant) []Difference {
	text := fmt.Sprintf("%s is %s, but the active controller applies one value to the whole cluster", name, format(all, s.role()))
	if shared := all[0].ClusterWide; shared != nil {
		overrides := variants(s.Nodes, func(n Node) (Value, bool) {
			return n.Values[name], n.Values[name].PerBroker && n.Values[name].Text != *shared
		})
		if len(overrides) == 0 {
			return nil
		}
		text = fmt.Sprintf("%s is %s, but the controllers apply the cluster-wide value %s", name, format(overrides, s.role()), *shared)
	} else if len(all) == 1 {
		return nil
	}
	return []Difference{{conflictPrefix + name, true, text,
		fmt.Sprintf("set the same value on every %s, or accept the difference with --allow %s%s", s.role(), conflictPrefix, name)}}
}

// compare reports the controllers that do not have the wanted value.
func (s Source) compare(name string, want variant, controllers []Node) []Difference {
	have := variants(controllers, func(n Node) (Value, bool) {
		v, ok := n.Values[name]
		if !ok { // Nodes list some configs only if they are set.
			v.Text = inherited[name].defaultText
		}
		return v, n.Error == ""
	})
	different := slices.DeleteFunc(slices.Clone(have), func(c variant) bool { return want.matches(c.Value) })
	switch {
	case len(different) > 0:
		do := "set " + line(name, want.Value) + " in"
		if want.Withheld {
			do = fmt.Sprintf("copy %s from the config file of %s %s to", name, s.role(), want.nodes[0])
		} else if want.Text == "" && !want.Set {
			do = "remove " + name + " from"
		}
		return []Difference{{differsPrefix + name, true, fmt.Sprintf("%s is %s, but %s", name, format([]variant{want}, s.role()), format(different, "controller")),
			do + " the controllers' config files and restart them one at a time, or accept the difference with --allow " + differsPrefix + name}}
	case len(have) > 1: // Only a withheld value matches several different values.
		return []Difference{{differsPrefix + name, true, fmt.Sprintf("%s is %s", name, format(have, "controller")),
			fmt.Sprintf("copy %s from the config file of %s %s to every controller", name, s.role(), want.nodes[0])}}
	case name == tokenSecret && want.Withheld && len(have) > 0:
		return compareTokenSecrets(controllers)
	case want.Withheld || slices.ContainsFunc(controllers, func(n Node) bool { return n.Values[name].Withheld }):
		return []Difference{withheld(name, have)}
	}
	return nil
}

// withheld returns the finding for a value that the operator has to compare. It blocks once there is a controller to compare with.
func withheld(name string, have []variant) Difference {
	f := Difference{CheckWithheld, len(have) > 0, "DescribeConfigs withholds the value of " + name + ", so only its presence on the controllers is checked",
		"check that the controllers' config files have exactly the same value, then pass --allow " + CheckWithheld}
	if len(have) > 0 && !have[0].Withheld {
		f.Text += "; it is " + format(have, "controller")
	}
	return f
}

// compareTokenSecrets reports the controllers whose delegation token secret is set, but is not known to be the brokers' secret.
func compareTokenSecrets(controllers []Node) (out []Difference) {
	ids := map[tokenproof.Result][]string{}
	for _, n := range controllers {
		if n.Error == "" {
			ids[n.TokenSecret] = append(ids[n.TokenSecret], fmt.Sprint(n.ID))
		}
	}
	if wrong := strings.Join(ids[tokenproof.Different], ", "); wrong != "" {
		out = append(out, Difference{differsPrefix + tokenSecret, true,
			tokenSecret + " on controller " + wrong + " differs from the brokers' secret, so existing tokens cannot be renewed and new tokens cannot authenticate",
			"copy " + tokenSecret + " from a broker's config file to the controllers' config files and restart them one at a time"})
	}
	if unknown := strings.Join(ids[tokenproof.NotCompared], ", "); unknown != "" {
		out = append(out, Difference{CheckWithheld, true,
			tokenSecret + " on controller " + unknown + " was not compared, which requires a delegation token and a direct connection to a kvorum controller",
			"create a token and repeat the command as its owner, with a profile that includes the brokers; or check that the config files have exactly the " +
				"same value, then pass --allow " + CheckWithheld})
	}
	return out
}
