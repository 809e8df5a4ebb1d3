package brokerconfig

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"kvorum/config"
)

const (
	jaasConfig              = "sasl.jaas.config"
	enabledMechanisms       = "sasl.enabled.mechanisms"
	interBrokerMechanismKey = "sasl.mechanism.inter.broker.protocol"
	controllerMechanismKey  = "sasl.mechanism.controller.protocol"
)

// listenerKey returns the per-listener form of a config name.
func listenerKey(listener, key string) string {
	return "listener.name." + strings.ToLower(listener) + "." + key
}

// controllerProtocol returns the security protocol of a controller listener. In order of precedence, it comes from the protocol map,
// Options.ControllerProtocol, or the inter-broker listener.
func (f *file) controllerProtocol(controllers string) string {
	return cmp.Or(f.protocol(controllers), f.o.ControllerProtocol, f.protocol(f.interBroker()), "PLAINTEXT")
}

// controllerSecurity returns the configs that the broker needs to connect to the controller listener. The broker connects as it does to the
// inter-broker listener, so configs that the file sets only for that listener are copied.
func (f *file) controllerSecurity() []want {
	controllers := f.firstController()
	protocol := f.controllerProtocol(controllers)
	withSASL, withTLS := strings.HasPrefix(protocol, "SASL_"), strings.HasSuffix(protocol, "SSL")
	mechanism := f.controllerMechanism()
	var out []want
	switch {
	case f.o.Target == Migration && strings.HasPrefix(f.protocol(f.interBroker()), "SASL_") && !supportedMechanism(f.value(interBrokerMechanismKey)):
		out = append(out,
			want{key: interBrokerMechanismKey, refuse: "the controllers send requests to brokers in ZooKeeper mode and cannot authenticate to them with " +
				f.value(interBrokerMechanismKey) + ": " + switchMechanismAdvice})
	case withSASL && !supportedMechanism(mechanism):
		out = append(out, want{key: controllerMechanismKey, refuse: "the controllers do not support SASL mechanism " + mechanism + ": " + switchMechanismAdvice})
	case withSASL && !f.has(controllerMechanismKey):
		out = append(out, want{key: controllerMechanismKey, value: mechanism, why: "the broker authenticates to the controllers with the inter-broker mechanism"})
	}
	prefix := listenerKey(f.interBroker(), "")
	for _, name := range slices.Sorted(maps.Keys(f.values)) {
		key, found := strings.CutPrefix(name, prefix)
		login := key == strings.ToLower(mechanism)+"."+jaasConfig
		store := strings.HasPrefix(key, "ssl.") && key != "ssl.client.auth" && key != "ssl.principal.mapping.rules"
		if found && (withSASL && login || withTLS && store) && !f.has(listenerKey(controllers, key)) {
			out = append(out, want{key: listenerKey(controllers, key), value: f.values[name], why: "copied from the inter-broker listener"})
		}
	}
	return out
}

// switchMechanismAdvice explains how to replace an unsupported SASL mechanism.
const switchMechanismAdvice = "first switch inter-broker authentication to SCRAM-SHA-512 or PLAIN: add the mechanism to sasl.enabled.mechanisms and do a " +
	"rolling " +
	"restart, then set sasl.mechanism.inter.broker.protocol and do another rolling restart"

func supportedMechanism(mechanism string) bool {
	return slices.Contains(config.SASLMechanisms(), mechanism)
}

// firstController returns the controller listener that brokers connect to.
func (f *file) firstController() string {
	first, _, _ := strings.Cut(f.controllerListener(), ",")
	return strings.TrimSpace(first)
}

// controllerMechanism returns the SASL mechanism with which the broker authenticates to the controllers.
func (f *file) controllerMechanism() string {
	return cmp.Or(f.values[controllerMechanismKey], f.value(interBrokerMechanismKey))
}

// logins converts the entries in the broker's JAAS file to sasl.jaas.config lines for the broker's listeners and the controller listener, so that
// the new file does not depend on KAFKA_OPTS.
func (f *file) logins() []want {
	var out []want
	add := func(listener string, mechanisms ...string) {
		for _, mechanism := range mechanisms {
			mechanism = strings.TrimSpace(mechanism)
			key := listenerKey(listener, strings.ToLower(mechanism)+"."+jaasConfig)
			login, found := f.o.JAAS.Server(listener, mechanism)
			if found && !f.has(key) && !slices.ContainsFunc(out, func(w want) bool { return w.key == key }) {
				out = append(out, want{key: key, value: login.Line(), why: "from the broker's JAAS file"})
			}
		}
	}
	for _, listener := range f.listeners() {
		if strings.HasPrefix(f.protocol(listener), "SASL_") {
			add(listener, strings.Split(cmp.Or(f.values[listenerKey(listener, enabledMechanisms)], f.value(enabledMechanisms)), ",")...)
		}
	}
	if controllers := f.firstController(); strings.HasPrefix(f.controllerProtocol(controllers), "SASL_") {
		add(controllers, f.controllerMechanism())
	}
	return out
}

// listeners returns the names of the broker's listeners.
func (f *file) listeners() []string {
	var out []string
	for entry := range strings.SplitSeq(f.value("listeners"), ",") {
		if name, _, ok := strings.Cut(strings.TrimSpace(entry), "://"); ok {
			out = append(out, name)
		}
	}
	return out
}
