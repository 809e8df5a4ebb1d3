package guardrail

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"kvorum/metadatalog/image"
)

// defaultsChange holds the defaults of a broker before and after a request.
type defaultsChange struct{ before, after defaults }

// checkDefaults checks a change to the dynamic configs of a broker or of the cluster. For each constrained config, it reports the first topic that would
// inherit a worse value. It visits topics only if a default moves away from what a rule allows.
func (c *Checker) checkDefaults(resource image.Resource, configs map[string]string) (found []Violation) {
	changes := c.defaultsChanges(resource, configs)
	for _, r := range c.rules {
		for i := range r.configs {
			if v, violated := c.firstUndercut(r, &r.configs[i], changes); violated {
				found = append(found, v)
			}
		}
	}
	return found
}

// defaultsChanges returns the defaults that a change to a broker resource affects.
func (c *Checker) defaultsChanges(resource image.Resource, configs map[string]string) (changes []defaultsChange) {
	next := view{im: c.im, static: c.static, changed: maps.Clone(c.changed)}
	next.overlay(resource, configs)
	if maps.Equal(c.topicDefaults(resource.Name), next.topicDefaults(resource.Name)) {
		return nil
	}
	affected := []defaults{c.defaultsOf(resource.Name)}
	if resource.Name == "" {
		affected = c.defaults()
	}
	for _, d := range affected {
		changes = append(changes, defaultsChange{d, next.defaultsOf(d.broker)})
	}
	return changes
}

func (c *Checker) firstUndercut(r *compiled, constraint *configConstraint, changes []defaultsChange) (Violation, bool) {
	for _, change := range changes {
		worsens := func(overrides map[string]string) (setting, bool) {
			after := constraint.effective(overrides, change.after)
			return after, !constraint.permitsChange(constraint.effective(overrides, change.before).Value, after.Value)
		}
		// A local retention can follow the total retention of each topic, so the defaults alone do not determine it.
		if _, worse := worsens(nil); !worse && !constraint.followsChangedRetention(change) {
			continue
		}
		for t := range c.candidates(r) {
			if !c.constrains(r, t.Name) {
				continue
			}
			if s, worse := worsens(c.configs(topicResource(t.Name))); worse {
				return r.violation(t.Name, constraint.key, constraint.describe(s), constraint.describeAllowed()), true
			}
		}
	}
	return Violation{}, false
}

// followsChangedRetention reports whether the config is a local retention, and its default or the default of the total retention changes.
func (c *configConstraint) followsChangedRetention(change defaultsChange) bool {
	total, local := strings.CutPrefix(c.key, localPrefix)
	return local && isRetention(total) && slices.ContainsFunc([]string{c.key, total}, func(key string) bool {
		before, _ := change.before.layers.Topic(nil, key)
		after, _ := change.after.layers.Topic(nil, key)
		return before.Int != after.Int
	})
}

// candidates yields the topics whose names start with the literal prefix of one of the rule's patterns. A topic can appear more than once.
func (c *Checker) candidates(r *compiled) iter.Seq[*image.Topic] {
	prefixes := []string{""}
	if len(r.topics) > 0 {
		prefixes = nil
		for _, g := range r.topics {
			prefixes = append(prefixes, g[0])
		}
		slices.Sort(prefixes)
	}
	return func(yield func(*image.Topic) bool) {
		for _, prefix := range slices.Compact(prefixes) {
			for t := range c.im.TopicsByName(prefix) {
				if !strings.HasPrefix(t.Name, prefix) {
					break
				}
				if !yield(t) {
					return
				}
			}
		}
	}
}
