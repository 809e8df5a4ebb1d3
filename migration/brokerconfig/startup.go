package brokerconfig

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"kvorum/config"
	"kvorum/security/principal"
)

// validate loads the new file as a starting kvorum broker does, and records the errors that checking one line at a time cannot find.
func (r *Result) validate(text string, o Options) {
	properties, err := config.Parse(text)
	if err != nil {
		panic(fmt.Sprintf("brokerconfig: cannot parse the generated file: %v", err))
	}
	if o.Providers == nil {
		o.Providers = unavailableProvider
	}
	unchecked := r.replaceUnavailableSecrets(properties, o.Providers)
	n, err := config.LoadNode(properties, config.Sources{Providers: o.Providers})
	for _, e := range config.NodeErrors(err) {
		if !slices.Contains(unchecked, e.Key) {
			r.refuse(e.Key, e.Err)
		}
	}
	if err != nil || o.CheckFiles == nil || len(unchecked) > 0 {
		return
	}
	for i := range n.Broker.Listeners {
		switch err := o.CheckFiles(&n.Broker.Listeners[i]); {
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission): // the conversion may run on another machine
			r.warn("listeners", n.Resolver.RedactError(err))
		case err != nil:
			r.refuse("listeners", n.Resolver.RedactError(err))
		}
	}
}

func unavailableProvider(string, map[string]string) (config.Provider, error) {
	return func(_, _ string) (string, error) { return "", errors.New("config providers are not available") }, nil
}

// replaceUnavailableSecrets replaces the secrets that this process cannot resolve, and returns their names. The broker has its own environment and
// permissions, and no other config depends on the value of a secret.
func (r *Result) replaceUnavailableSecrets(properties config.Properties, providers config.ProviderFactory) (names []string) {
	_, _, err := properties.Resolve(providers)
	for _, e := range config.NodeErrors(err) {
		if config.IsSecret(e.Key) {
			properties[slices.IndexFunc(properties, func(p config.Property) bool { return p.Name == e.Key })].Value = "unavailable"
			names = append(names, e.Key)
			r.warn(e.Key, e.Err)
		}
	}
	return names
}

// refuse marks a config as refused, unless it already is.
func (r *Result) refuse(key string, err error) {
	switch i := slices.IndexFunc(r.Notes, func(n Note) bool { return n.Key == key }); {
	case i < 0:
		r.Notes = append(r.Notes, Note{Key: key, Action: Refused, Why: err.Error()})
	case r.Notes[i].Action != Refused:
		r.Notes[i] = r.Notes[i].refused(err.Error(), false)
	}
}

// warn notes an error that need not occur on the broker.
func (r *Result) warn(key string, err error) {
	if i := slices.IndexFunc(r.Notes, func(n Note) bool { return n.Key == key && n.Action != Refused }); i >= 0 {
		r.Notes[i].Why = "not checked, and the broker fails to start if it gets the same error: " + err.Error()
	}
}

// CheckReported takes the notes of Decide for the Kvorum target, and also refuses the combinations of configs that would stop the broker. The values
// come from DescribeConfigs, which withholds secrets and the configs of plugins, so errors about those are omitted.
func CheckReported(notes []Note) []Note {
	var properties config.Properties
	unknown, all := map[string]bool{}, map[string]string{}
	for _, n := range notes {
		all[n.Key] = n.value
	}
	for _, n := range notes {
		p := config.Property{Name: n.Key, Value: n.value}
		switch {
		case n.Action == Dropped || n.Action == Refused || strings.HasPrefix(n.Key, "config.providers"):
			continue
		case config.HasPlaceholder(n.value):
			return notes // only a kvorum broker reports placeholders, and it is already running
		case n.Key == voters || n.Key == bootstrapServers: // the plan may not know the controllers yet
			p = config.Property{Name: bootstrapServers, Value: "controller:9093"}
		}
		// The plan includes the default of security.inter.broker.protocol, which would conflict with a secured inter.broker.listener.name.
		unknown[n.Key] = n.value == "" || n.Action == Added || config.IsSecret(n.Key) || n.Key == "security.inter.broker.protocol"
		_, plugin := config.PluginName(all, p.Name)
		if _, err := config.CheckBrokerLine(p); err == nil || plugin {
			properties = append(properties, p)
		}
	}
	r := Result{Notes: notes}
	_, err := config.ParseNode(properties)
	for _, e := range config.NodeErrors(err) {
		_, withheld := config.PluginName(all, e.Key)
		// Credentials can also be in a JAAS file, and the plan has a separate check for SASL mechanisms.
		if !unknown[e.Key] && !withheld && !config.IsJAAS(e.Key) && !strings.HasSuffix(e.Key, enabledMechanisms) {
			r.refuse(e.Key, e.Err)
		}
	}
	return r.Notes
}

// checkMappingRules parses principal mapping rules, whose Java regular expressions can use syntax that Go lacks.
func checkMappingRules(p config.Property) (err error) {
	switch k, _ := config.Lookup(config.ScopeNode, "sasl.kerberos.principal.to.local.rules"); {
	case p.Value == "":
	case strings.HasSuffix(p.Name, "ssl.principal.mapping.rules"):
		_, err = principal.ParseRules(p.Value)
	case strings.HasSuffix(p.Name, k.Name):
		rules, _ := k.Parse(p.Value) // config.CheckBrokerLine reports an invalid list
		_, err = principal.ParseLocalRules(rules.List, "REALM")
	}
	return err
}
