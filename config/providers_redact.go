package config

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"kvorum/config/jaas"
	"kvorum/internal/bounded/regex"
)

// A principal that can alter configs can put a placeholder for any secret into any config. Every resolved value is therefore confidential, whatever
// the type of its config.

// asWritten returns the layers with placeholders instead of resolved values. They include the unresolved configs, because kafka-configs deletes only
// the configs that DescribeConfigs lists.
func (l Layers) asWritten() Layers {
	out := Layers{Broker: l.Written(ScopeBroker), Cluster: l.Written(ScopeCluster), Static: maps.Clone(l.Static)}
	for name, res := range l.origins.of(FromStatic) {
		if quotable(name) {
			out.Static[name] = res.written
		}
	}
	return out
}

// conceal hides the resolved values in the description of a topic or group config. An inherited value is marked sensitive instead of being replaced
// with its placeholder, because clients expect a value of the config's type.
func (l Layers) conceal(k *Key, e Entry, inherited bool) Entry {
	for i, s := range e.Synonyms {
		if res, ok := l.origins.of(s.Source)[s.Name]; ok && s.Value != nil {
			e.Synonyms[i].Value = new(res.written)
		}
	}
	if inherited && l.inheritsResolved(k) {
		e.Value, e.Sensitive = nil, true
	}
	return e
}

// inheritsResolved reports whether the default of a topic or group config comes from a config provider.
func (l Layers) inheritsResolved(k *Key) bool {
	for _, f := range k.Fallback {
		_, effective, _ := l.text(f.Name)
		for _, source := range []Source{FromBroker, FromCluster, FromStatic} {
			res, resolved := l.origins.of(source)[f.Name]
			if source == effective || errors.Is(res.err, errDeferred) {
				return resolved && quotable(f.Name)
			}
		}
	}
	return false
}

// DefaultIsPlaceholder reports whether the default of a topic config is unknown to a client that has built the layers from DescribeConfigs.
func (l Layers) DefaultIsPlaceholder(name string) bool {
	return slices.ContainsFunc(topicIndex[name].Fallback, func(f Fallback) bool {
		text, _, _ := l.text(f.Name)
		return HasPlaceholder(text)
	})
}

// withoutResolved returns the layers without the resolved values that an error could quote, and the names of their configs. Passwords remain, because
// no error quotes them.
func (l Layers) withoutResolved() (rest Layers, names []string) {
	for source, values := range map[Source]*map[string]string{FromBroker: &l.Broker, FromCluster: &l.Cluster, FromStatic: &l.Static} {
		for name := range l.origins.of(source) {
			if quotable(name) {
				*values, names = without(*values, name), append(names, name)
			}
		}
	}
	return l, names
}

// Validate returns the error of check, unless its text depends on a resolved value.
func (l Layers) Validate(check func(Layers) error) error {
	return l.ValidateChange(l, func(_, next Layers) error { return check(next) })
}

// ValidateChange is like Validate for a change from l to next. It repeats a failed check without the resolved values, and reports the details only if
// they are the same. Searching the text for the values would miss derived forms, and would let a client test its guesses.
func (l Layers) ValidateChange(next Layers, check func(now, next Layers) error) error {
	err := check(l, next)
	if err == nil {
		return nil
	}
	l, before := l.withoutResolved()
	next, after := next.withoutResolved()
	names := slices.Compact(slices.Sorted(slices.Values(append(before, after...))))
	if len(names) == 0 {
		return err
	}
	if again := check(l, next); again != nil && again.Error() == err.Error() {
		return err
	}
	return invalid("The change is invalid with the values that config providers supply for [%s]. The details are omitted because they could reveal "+
		"these values.", strings.Join(names, ", "))
}

// publishedKeys lists the configs that the cluster metadata or DescribeLogDirs reports anyway. None of them accepts a placeholder dynamically.
var publishedKeys = []string{"node.id", "broker.id", "broker.rack", "advertised.listeners", "log.dir", "log.dirs", "metadata.log.dir", "min.insync.replicas"}

// quotable reports whether errors can quote the value of a config that must stay confidential.
func quotable(name string) bool { return !IsSecret(name) && !slices.Contains(publishedKeys, name) }

func (l Layers) resolvedParts() []string {
	var parts []string
	for _, source := range []Source{FromBroker, FromCluster, FromStatic} {
		parts = append(parts, l.origins.of(source).parts(quotable)...)
		parts = append(parts, l.origins.of(source).jaasLocations()...)
	}
	return parts
}

func (r resolutions) parts(of func(name string) bool) []string {
	var parts []string
	for name, res := range r {
		if of(name) {
			parts = append(parts, res.parts...)
		}
	}
	return parts
}

// jaasLocations returns the resolved JAAS options that errors quote. It omits passwords, because hiding one in an unrelated text would reveal it.
func (r resolutions) jaasLocations() (values []string) {
	for name, res := range r {
		if !strings.HasSuffix(name, jaasKey) {
			continue
		}
		login, _ := jaas.Parse(res.value) // an invalid entry has no options
		for _, option := range []string{"keyTab", "ticketCache", "principal", "ssl.truststore.location", "ssl.keystore.location"} {
			if value := login.Options[option]; !strings.Contains(res.written, value) {
				values = append(values, value)
			}
		}
	}
	return values
}

// minDistinctive is the length from which a piece of a value is unlikely to appear in unrelated text.
const minDistinctive = 4

// Redact hides the resolved values in a text for the node's log.
func (l Layers) Redact(text string) string { return redact(text, minDistinctive, l.resolvedParts()) }

// Redact hides the resolved values of the properties file in a text for the operator.
func (r *Resolver) Redact(text string) string {
	return Layers{origins: origins{resolver: r}}.Redact(text)
}

// RedactMessage is like Redact, but also hides the short and the sensitive values of the configs that the text names.
func (r *Resolver) RedactMessage(text string) string { return r.redactAbout("", text) }

func (r *Resolver) redactAbout(key, text string) string {
	return r.Redact(redact(text, 1, r.static.parts(func(name string) bool { return name == key || strings.Contains(text, name) })))
}

// RedactError hides the resolved values in an error about the properties file itself.
func (r *Resolver) RedactError(err error) error {
	if err == nil || r == nil {
		return err
	}
	hide := func(err error, key string) error {
		if hidden := r.redactAbout(key, err.Error()); hidden != err.Error() {
			return errors.New(hidden)
		}
		return err
	}
	each := NodeErrors(err)
	for _, e := range each {
		e.Err = hide(e.Err, e.Key)
	}
	if len(each) > 0 {
		return err
	}
	return hide(err, "")
}

// redact hides the pieces of the given values that have at least minLength bytes. It works on pieces because parsers quote single list items, host
// names and JAAS tokens, sometimes in another case.
func redact(text string, minLength int, values []string) string {
	separator := func(r rune) bool {
		return !unicode.IsPrint(r) || r == unicode.ReplacementChar || strings.ContainsRune(` ,:;=@"'\`, r)
	}
	lower, found := strings.ToLower(text), map[string]bool{}
	for _, value := range values {
		if n, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64); err == nil {
			value += " " + strconv.FormatInt(n, 10) // errors print numbers in their canonical form
		}
		for piece := range strings.FieldsFuncSeq(value, separator) {
			if piece = strings.TrimPrefix(piece, "//"); len(piece) >= minLength && strings.Contains(lower, strings.ToLower(piece)) {
				found[piece] = true
			}
		}
	}
	if len(found) == 0 {
		return text
	}
	patterns := slices.SortedFunc(maps.Keys(found), func(a, b string) int { return len(b) - len(a) })
	for i, piece := range patterns {
		if patterns[i] = regexp.QuoteMeta(piece); len(piece) < minDistinctive && wordPattern.MatchString(piece) {
			patterns[i] = `\b` + patterns[i] + `\b`
		}
	}
	pattern, err := regex.Local.Compile("(?i)" + strings.Join(patterns, "|"))
	if err != nil { // the values are too large for a pattern
		return hiddenText
	}
	return pattern.ReplaceAllLiteralString(text, hiddenText)
}

const hiddenText = "[hidden]"

var wordPattern = regexp.MustCompile(`^\w+$`)
