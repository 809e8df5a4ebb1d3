package guardrail

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"kvorum/config"
	"kvorum/config/configdef"
)

const (
	minISRKey = "min.insync.replicas"
	// localPrefix starts the names of local.retention.ms and local.retention.bytes, whose value followsTotal stands for the total retention.
	localPrefix  = "local."
	followsTotal = -2
)

// isRetention reports whether a negative value of a config means unlimited.
func isRetention(key string) bool {
	key = strings.TrimPrefix(key, localPrefix)
	return key == "retention.ms" || key == "retention.bytes"
}

// configConstraint is the compiled form of Allowed.
type configConstraint struct {
	key      string
	allowed  Allowed
	min, max *config.Value
}

func (c *compiled) compileConfigs() error {
	if len(c.Configs) > maxListItems {
		return fmt.Errorf("it constrains %d configs, but the limit is %d", len(c.Configs), maxListItems)
	}
	all := maps.Clone(c.Configs)
	c.Configs = nil
	for _, key := range slices.Sorted(maps.Keys(all)) {
		constraint, err := newConfigConstraint(key, all[key])
		if err != nil {
			return fmt.Errorf("config %s: %w", shorten(key), err)
		}
		if c.Configs == nil {
			c.Configs = map[string]Allowed{}
		}
		c.Configs[key], c.configs = constraint.allowed, append(c.configs, constraint)
	}
	if c.MinInsyncReplicas > 0 {
		constraint, err := newConfigConstraint(minISRKey, Allowed{Min: json.Number(strconv.Itoa(c.MinInsyncReplicas))})
		if err != nil {
			return fmt.Errorf("min_insync_replicas: %w", err)
		}
		c.configs = append(c.configs, constraint)
	}
	return nil
}

func newConfigConstraint(name string, a Allowed) (c configConstraint, err error) {
	c.key = name
	key, known := config.Lookup(config.ScopeTopic, name)
	switch ranged := a.Min != "" || a.Max != ""; {
	case !known || key.Internal:
		return c, unknownConfig(name)
	case ranged == (len(a.Values) > 0):
		return c, errors.New("set either a range (min, max or both) or a list of values")
	case !ranged:
		c.allowed.Values, err = allowedValues(key, a.Values)
		return c, err
	case !slices.Contains([]config.Type{config.Int, config.Short, config.Long, config.Double}, key.Type):
		return c, errors.New("it is not a number, so set a list of values instead of a range")
	}
	if c.min, c.allowed.Min, err = parseBound(key, a.Min); err != nil {
		return c, err
	}
	if c.max, c.allowed.Max, err = parseBound(key, a.Max); err != nil {
		return c, err
	}
	if c.min != nil && c.max != nil && c.compare(*c.min, *c.max) > 0 {
		if isRetention(name) && c.min.Int < 0 {
			return c, errors.New("a minimum of -1 means unlimited, which exceeds the maximum: omit the minimum")
		}
		return c, fmt.Errorf("the minimum %s exceeds the maximum %s", c.allowed.Min, c.allowed.Max)
	}
	return c, nil
}

func unknownConfig(name string) error {
	var names []string
	for _, k := range config.Keys(config.ScopeTopic) {
		if !k.Internal {
			names = append(names, k.Name)
		}
	}
	if nearest, ok := config.Nearest(name, names); ok {
		return fmt.Errorf("it is not a topic config (did you mean %s?)", nearest)
	}
	return errors.New("it is not a topic config")
}

func allowedValues(key *config.Key, texts []string) ([]string, error) {
	if len(texts) > maxListItems {
		return nil, fmt.Errorf("it has %d values, but the limit is %d", len(texts), maxListItems)
	}
	var values []string
	for _, text := range texts {
		if err := checkText("a value", text); err != nil {
			return nil, err
		}
		v, err := key.Parse(text)
		if err != nil {
			return nil, err
		}
		values = append(values, canonical(v))
	}
	return values, nil
}

// parseBound returns the value and the normalized text of a bound, or nil if the bound is not set.
func parseBound(key *config.Key, text json.Number) (*config.Value, json.Number, error) {
	if text == "" {
		return nil, "", nil
	}
	v, err := configdef.ParseType(key.Name, key.Type, string(text))
	switch {
	case err != nil || math.IsNaN(v.Real) || math.IsInf(v.Real, 0):
		return nil, "", fmt.Errorf("the bound %q is not a valid number for this config: use a number without a unit", shorten(string(text)))
	case isRetention(key.Name) && v.Int < -1:
		return nil, "", fmt.Errorf("the bound %d must be 0 or more, or -1 for unlimited", v.Int)
	case key.Type == config.Double:
		return &v, json.Number(strconv.FormatFloat(v.Real, 'g', -1, 64)), nil
	}
	return &v, json.Number(v.String()), nil
}

// canonical formats a value so that lists with the same items in another order are equal.
func canonical(v config.Value) string {
	v.List = slices.Sorted(slices.Values(v.List))
	return v.String()
}

// compare orders two values of a numeric config.
func (c *configConstraint) compare(a, b config.Value) int {
	rank := func(v config.Value) int64 {
		if v.Int < 0 && isRetention(c.key) {
			return math.MaxInt64
		}
		return v.Int
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Real, b.Real))
}

func (c *configConstraint) below(v config.Value) bool {
	return c.min != nil && c.compare(v, *c.min) < 0
}
func (c *configConstraint) above(v config.Value) bool {
	return c.max != nil && c.compare(v, *c.max) > 0
}

func (c *configConstraint) permits(v config.Value) bool {
	if len(c.allowed.Values) > 0 {
		return slices.Contains(c.allowed.Values, canonical(v))
	}
	return !c.below(v) && !c.above(v)
}

// permitsChange is like permits, but also accepts a value that is unchanged, or that moves toward the range without reaching it.
func (c *configConstraint) permitsChange(from, to config.Value) bool {
	return c.permits(to) || canonical(from) == canonical(to) || c.below(to) && c.compare(to, from) >= 0 || c.above(to) && c.compare(to, from) <= 0
}

// describeAllowed formats the allowed values for a violation. "At least -1" would read as if it allowed every retention.
func (c *configConstraint) describeAllowed() string {
	if isRetention(c.key) && c.min != nil && c.min.Int < 0 {
		return "-1 (unlimited)"
	}
	return c.allowed.String()
}

// setting is the effective value of a topic config, and its source.
type setting struct {
	config.Value
	source config.Source
	broker string // the broker whose dynamic configs were consulted
}

// effective returns the value of the constrained config for a topic with the given overrides.
func (c *configConstraint) effective(overrides map[string]string, d defaults) setting {
	v, source := d.layers.Topic(overrides, c.key)
	if total, local := strings.CutPrefix(c.key, localPrefix); local && isRetention(total) && v.Int == followsTotal {
		v, source = d.layers.Topic(overrides, total)
	}
	return setting{v, source, d.broker}
}

// describe formats a setting for a violation. It names the source of an inherited value, because the client did not send that value.
func (c *configConstraint) describe(s setting) string {
	var notes []string
	if isRetention(c.key) && s.Int < 0 {
		notes = append(notes, "unlimited")
	}
	switch s.source {
	case config.FromTopic:
	case config.FromBroker:
		notes = append(notes, "default of broker "+s.broker)
	default:
		notes = append(notes, "cluster default")
	}
	text := cmp.Or(shorten(s.String()), `""`)
	if len(notes) == 0 {
		return text
	}
	return text + " (" + strings.Join(notes, ", ") + ")"
}
