package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvorum/config/configdef"
	"kvorum/config/jaas"
)

// origins records which values of a Layers came from config providers. The metadata log stores only the placeholders, and each node resolves them.
type origins struct {
	resolver        *Resolver
	broker, cluster resolutions
}

// of returns the resolutions of one layer.
func (o origins) of(source Source) resolutions {
	switch {
	case source == FromBroker:
		return o.broker
	case source == FromCluster:
		return o.cluster
	case source == FromStatic && o.resolver != nil:
		return o.resolver.static
	}
	return nil
}

// Deferred returns a Resolver that recognizes the placeholders in dynamic configs but never calls a provider. Controllers use it, because they apply
// none of these values, and a stalled file system must not block their event loop.
func (r *Resolver) Deferred() *Resolver {
	if r == nil {
		return &Resolver{deferred: true}
	}
	return &Resolver{providers: r.providers, static: r.static, deferred: true}
}

func (r *Resolver) isDeferred() bool { return r != nil && r.deferred }

var errDeferred = errors.New("controllers do not resolve placeholders in dynamic configs; send the change to a broker")

// Layers is like NewLayers, but first resolves the placeholders in the stored configs. The text of a placeholder that cannot be resolved is never
// used as a value (see Layers.Unresolved).
func (r *Resolver) Layers(broker, cluster, static map[string]string) (l Layers, ignored []string) {
	o := origins{resolver: r}
	declared := configdef.SplitList(broker[providersKey] + "," + cluster[providersKey])
	broker, o.broker = r.resolveLayer(broker, declared)
	cluster, o.cluster = r.resolveLayer(cluster, declared)
	l, ignored = NewLayers(broker, cluster, static)
	l.origins = o
	if !r.isDeferred() {
		l.Broker, l.Cluster = o.broker.suspendCleanup(l.Broker), o.cluster.suspendCleanup(l.Cluster)
	}
	for i, text := range ignored {
		ignored[i] = redact(text, 1, l.resolvedParts())
	}
	return l, ignored
}

// resolveLayer resolves one layer of dynamic configs. declared lists the providers that only dynamic configs declare, as Apache Kafka allows.
func (r *Resolver) resolveLayer(written map[string]string, declared []string) (map[string]string, resolutions) {
	values, all := maps.Clone(written), resolutions{}
	for name, text := range written {
		k := listenerKey(baseName(name))
		if k == nil || isProviderConfig(name) || !HasPlaceholder(text) {
			continue // kvorum never uses an unknown config, so it has no reason to read a secret for it
		}
		// If the operator removes a provider from server.properties, its placeholders must not turn into passwords.
		res := r.resolve(text, func(match, provider string) bool {
			return provider != "" && slices.Contains(declared, provider) || isWholeValue(k, text, match)
		})
		if res.err == nil && len(res.parts) == 0 {
			continue
		}
		if res.err == nil {
			res.err = checkResolved(k, res.value)
		}
		values[name], all[name] = res.value, res
		if res.err == nil {
			continue
		}
		delete(values, name)
		if k.Name == jaasKey {
			values[name] = withoutUnresolvedOptions(res.value)
		}
	}
	return values, all
}

// isWholeValue reports whether match is all of a config's value or of a JAAS option, as opposed to a few characters of a generated password.
func isWholeValue(k *Key, text, match string) bool {
	if k.Name == jaasKey {
		if login, err := jaas.Parse(text); err == nil {
			return slices.Contains(slices.Collect(maps.Values(login.Options)), match)
		}
	}
	return strings.TrimSpace(text) == match
}

// sharedKeys lists the dynamic configs that controllers and brokers read directly from the metadata, because they must agree on the value.
var sharedKeys = []string{"min.insync.replicas", "unclean.leader.election.enable", "unclean.recovery.strategy", "cordoned.log.dirs"}

// checkResolved validates a resolved value without quoting it.
func checkResolved(k *Key, value string) error {
	if slices.Contains(sharedKeys, k.Name) {
		return errors.New("all nodes must agree on this config, so it cannot come from a config provider; set a literal value")
	}
	if k.Name == jaasKey {
		if _, err := jaas.Parse(value); err != nil {
			return errors.New("the resolved value is not a valid JAAS entry; check the syntax, and check the secrets for quotes and line breaks")
		}
	}
	if _, err := k.Parse(value); err != nil {
		want := strings.ToLower(k.Type.String())
		if k.Valid != nil {
			want += " " + k.Valid.String()
		}
		return fmt.Errorf("the resolved value is invalid; expected %s", want)
	}
	return nil
}

// retainEverything holds the values of the cleanup configs while they are unresolved. Their defaults could delete records that the operator retains.
var retainEverything = map[string]string{
	"log.retention.ms": "-1", "log.retention.bytes": "-1", "log.cleanup.policy": "",
	"log.cleaner.delete.retention.ms": centuryMs, "log.cleaner.min.compaction.lag.ms": centuryMs,
}

// suspendCleanup adds the value in retainEverything for each cleanup config whose placeholder has no usable value. It runs after NewLayers, which would
// ignore such a value if it conflicted with another config.
func (r resolutions) suspendCleanup(values map[string]string) map[string]string {
	for name, safe := range retainEverything {
		res, hasPlaceholder := r[name]
		if _, usable := values[name]; hasPlaceholder && !usable {
			res.err = cmp.Or(res.err, errUnusableValue)
			r[name], values[name] = res, safe
		}
	}
	return values
}

var errUnusableValue = errors.New("the resolved value is out of range or conflicts with another config")

// centuryMs is effectively unlimited, and does not overflow when it is added to a timestamp.
const centuryMs = "3155760000000"

// withoutUnresolvedOptions removes the users and passwords that could not be resolved from a JAAS entry. The result is empty if the entry as a whole
// is unusable. It still overrides server.properties, whose passwords the operator has replaced.
func withoutUnresolvedOptions(value string) string {
	login, err := jaas.Parse(value)
	if err != nil {
		return ""
	}
	maps.DeleteFunc(login.Options, func(name, text string) bool { return strings.Contains(name+text, unresolvedMark) })
	return login.Line()
}

// Unresolved is a stored dynamic config whose placeholders this node cannot resolve to a valid value.
type Unresolved struct {
	Name string
	// Reason states why, and Impact what the node does instead.
	Reason, Impact string
}

// Unresolved returns the stored configs that this node cannot resolve.
func (l Layers) Unresolved() []Unresolved {
	var out []Unresolved
	for _, layer := range []resolutions{l.origins.broker, l.origins.cluster} {
		for _, name := range slices.Sorted(maps.Keys(layer)) {
			if err := layer[name].err; err != nil {
				out = append(out, Unresolved{Name: name, Reason: err.Error(), Impact: l.unresolvedImpact(name)})
			}
		}
	}
	return out
}

func (l Layers) unresolvedImpact(name string) string {
	_, cleanup := retainEverything[name]
	switch base := baseName(name); {
	case cleanup:
		return "the cleanup that this config controls is suspended, so disk usage grows"
	case !l.isListenerSecurityConfig(name):
		return "the broker ignores this config"
	case strings.HasPrefix(base, truststorePrefix):
		return "the listener accepts no client certificates, and the broker verifies other nodes with the truststore in server.properties"
	case strings.HasPrefix(base, keystorePrefix):
		return "the dynamic keystore is disabled, and the listener uses the keystore in server.properties"
	}
	return "the credentials with unresolved placeholders are disabled"
}

// The prefixes of the configs that make up one store. keystorePrefix also covers ssl.key.password.
const (
	keystorePrefix   = "ssl.key"
	truststorePrefix = "ssl.truststore."
)

// storeUnresolved reports whether a per-listener config belongs to a keystore or truststore of which any dynamic config is unresolved.
func (l Layers) storeUnresolved(name string) bool {
	base := baseName(name)
	for _, store := range []string{keystorePrefix, truststorePrefix} {
		for other, res := range l.origins.broker {
			if res.err != nil && strings.HasPrefix(base, store) && strings.HasPrefix(other, strings.TrimSuffix(name, base)+store) {
				return true
			}
		}
	}
	return false
}

// Written returns a copy of the dynamic configs of ScopeBroker or ScopeCluster, with their placeholders. It omits stored but ignored values, so that
// they cannot block a change.
func (l Layers) Written(scope Scope) map[string]string {
	values, origin := l.Cluster, l.origins.cluster
	if scope == ScopeBroker {
		values, origin = l.Broker, l.origins.broker
	}
	out := map[string]string{}
	maps.Copy(out, values)
	for name, res := range origin {
		if _, used := values[name]; used || res.err != nil {
			out[name] = res.written
		}
	}
	return out
}

// Changed returns the layers that result if written replaces the dynamic configs of a scope. It rejects the change if one of the requested configs
// cannot be resolved. Other unresolved configs do not block it.
func (l Layers) Changed(scope Scope, written map[string]string, requested []string) (Layers, error) {
	values, origin := l.origins.resolver.resolveLayer(written, nil)
	for _, name := range requested {
		if err := origin[name].err; err != nil {
			return Layers{}, invalid("%s: %s", name, err)
		}
	}
	if values = origin.suspendCleanup(values); scope == ScopeBroker {
		l.Broker, l.origins.broker = values, origin
	} else {
		l.Cluster, l.origins.cluster = values, origin
	}
	return l, nil
}

// checkProviderUpdate rejects a dynamic config.providers config unless it repeats server.properties. Scripts for Apache Kafka repeat the providers
// that their dynamic configs use.
func (l Layers) checkProviderUpdate(name, text string) error {
	text, static := strings.TrimSpace(text), strings.TrimSpace(l.Static[name])
	undeclared := func(provider string) bool { return !slices.Contains(configdef.SplitList(static), provider) }
	if text == static || name == providersKey && !slices.ContainsFunc(configdef.SplitList(text), undeclared) {
		return nil
	}
	return invalid("%s cannot be updated dynamically on a kvorum broker; change it in server.properties and restart the broker", name)
}
