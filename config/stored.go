package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// NewLayers builds a node's layers from the stored per-broker and cluster-wide dynamic configs. The controllers store any broker config without
// validating it. A broker uses only the configs that are dynamic, valid and set at an allowed scope (DynamicBrokerConfig.fromPersistentProps).
// ignored lists the other configs, each with the reason.
func NewLayers(broker, cluster, static map[string]string) (l Layers, ignored []string) {
	file := Layers{Static: static}
	l.Static = static
	l.Broker, ignored = file.usable(ScopeBroker, broker)
	var shared []string
	l.Cluster, shared = file.usable(ScopeCluster, cluster)
	ignored = append(ignored, shared...)
	if len(l.Broker)+len(l.Cluster) == 0 {
		return l, ignored
	}
	for err := newConflict(file, l); err != nil; err = newConflict(file, l) {
		name, rest := l.conflictSource(err)
		l = rest
		ignored = append(ignored, fmt.Sprintf("%s: %s", name, err))
	}
	return l, ignored
}

// usable returns the stored configs that a broker accepts, validating each one in isolation.
func (l Layers) usable(scope Scope, stored map[string]string) (accepted map[string]string, ignored []string) {
	accepted = stored
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		err := ValidateBroker(scope, map[string]string{name: stored[name]})
		// Other per-mechanism configs left by an Apache Kafka broker are described as stored, but are not used.
		if err == nil && !isMechanismKey(baseName(name)) {
			err = l.Follows(name, stored[name])
		}
		if err != nil {
			accepted = without(accepted, name)
			ignored = append(ignored, fmt.Sprintf("%s: %s", name, err))
		}
	}
	return accepted, ignored
}

// Follows returns an error for a dynamic update that Apache Kafka's brokers apply but kvorum's do not, so that the update does not appear to succeed.
// This covers listeners, most TLS and SASL configs, and plugins. Setting a config to its current value is always allowed.
func (l Layers) Follows(name, text string) error {
	if isProviderConfig(name) {
		return l.checkProviderUpdate(name, text)
	}
	base := baseName(name)
	k := listenerKey(base)
	own := base != name && isListenerKey(base) && !slices.Contains(listenerLimits, base) // Apache Kafka applies these on restart
	if k == nil || k.Scopes&(ScopeCluster|ScopeBroker) == 0 && !own || l.isListenerSecurityConfig(name) {
		return nil // an unknown config may belong to a plugin
	}
	if k.Effect == Ignored {
		return nil // the broker logs a warning (WithoutEffect)
	}
	fixed := own || k.Effect == Rejected || k.Effect == RejectedOnBroker ||
		base == "listeners" || base == "listener.security.protocol.map" ||
		strings.HasPrefix(k.Name, "sasl.") || strings.HasPrefix(k.Name, "ssl.") // includes prefixed names such as scram-sha-256.sasl.jaas.config
	if !fixed {
		return nil
	}
	have, _, ok := l.text(name)
	store := slices.Contains(storeKeys, base)
	if !ok && store { // setting the same path per listener is how operators make Apache Kafka reload the file
		have, _, ok = l.text(base)
	}
	if !ok {
		have = k.Default.Text
	}
	now, _ := k.Parse(have) // an invalid value counts as the zero value
	next, err := k.Parse(text)
	if err == nil && (now.String() == next.String() || k.Effect == Rejected && k.isBuiltIn(next)) {
		return nil
	}
	if store {
		return invalid("%s cannot be updated dynamically on a kvorum broker; replace the file named in server.properties, which the broker reloads when it "+
			"changes, or edit server.properties and restart the broker", name)
	}
	if k.Effect == OnController || k.Effect == OnBroker {
		return invalid("%s cannot be updated dynamically on a kvorum broker; change it in server.properties and restart the broker", name)
	}
	return invalid("%s cannot be changed: not supported by kvorum (%s)", name, strings.TrimSuffix(k.Doc, "."))
}

// conflictSource returns the dynamic config that causes the conflict err, and the layers without that config. If removing no single config resolves
// the conflict, it returns the first one.
func (l Layers) conflictSource(err error) (name string, rest Layers) {
	names := slices.Concat(slices.Sorted(maps.Keys(l.Broker)), slices.Sorted(maps.Keys(l.Cluster)))
	for _, name := range names {
		if rest := l.withoutDynamic(name); !contains(rest.conflicts(), err) {
			return name, rest
		}
	}
	return names[0], l.withoutDynamic(names[0])
}

func (l Layers) withoutDynamic(name string) Layers {
	return Layers{Broker: without(l.Broker, name), Cluster: without(l.Cluster, name), Static: l.Static}
}

// without returns a copy of configs with name removed.
func without(configs map[string]string, name string) map[string]string {
	rest := maps.Clone(configs)
	delete(rest, name)
	return rest
}

// newConflict returns a conflict that exists in next but not in now, or nil if there is none. Existing conflicts do not block unrelated changes.
func newConflict(now, next Layers) error {
	found := next.conflicts()
	if len(found) == 0 {
		return nil
	}
	known := now.conflicts()
	for _, err := range found {
		if !contains(known, err) {
			return err
		}
	}
	return nil
}

func contains(errs []error, err error) bool {
	return slices.ContainsFunc(errs, func(other error) bool { return other.Error() == err.Error() })
}

// conflicts returns the problems that validating each value in isolation does not find. It applies the rules of KafkaConfig.validateValues and
// DynamicLogConfig to the dynamic configs, and checks that the defaults are valid for new topics and groups.
func (l Layers) conflicts() (errs []error) {
	has := func(name string) bool { _, _, ok := l.text(name); return ok }
	must := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, invalid(format, args...))
		}
	}
	must(!has("log.roll.ms") || l.Number("log.roll.ms") >= 1, "log.roll.ms must be greater than or equal to 1")
	must(!has("log.roll.jitter.ms") || l.Number("log.roll.jitter.ms") >= 0, "log.roll.jitter.ms must be greater than or equal to 0")
	must(!has("log.retention.ms") || l.Number("log.retention.ms") != 0, "log.retention.ms must be unlimited (-1) or, greater than or equal to 1")
	threads := l.Number("log.cleaner.threads")
	if threads < 1 {
		errs = append(errs, rejectedChange("Log cleaner threads should be at least 1"))
	}
	must(l.Number("log.cleaner.dedupe.buffer.size")/max(threads, 1) > 1<<20, "log.cleaner.dedupe.buffer.size must be at least 1MB per cleaner thread.")
	for _, name := range listenerLimits { // with a limit of 0, no client could connect to undo the change
		must(l.Number(name) > 0, "Invalid %s %d", name, l.Number(name))
	}
	overrides, _, _ := l.text(hostLimitsKey)
	_, unread := parseHostLimits(overrides)
	errs = append(errs, unread...)
	must(l.Number("max.connections.per.ip") != 0 || strings.TrimSpace(overrides) != "",
		"max.connections.per.ip can be set to zero only if max.connections.per.ip.overrides property is set.")
	for _, what := range []string{"ms", "bytes"} {
		whole, _ := l.Topic(nil, "retention."+what)
		local := l.Number("log.local.retention." + what)
		must(whole.Int < 0 || local == -2 || local >= 0 && local <= whole.Int, "log.local.retention.%s=%d must not exceed log.retention.%s=%d",
			what, local, what, whole.Int)
	}
	for _, err := range []error{ValidateTopic(nil, l), ValidateGroup(nil, l), checkCordoned(l.value(nodeIndex[cordonedKey]).List, l.logDirs())} {
		if err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}
