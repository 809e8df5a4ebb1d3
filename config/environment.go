package config

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/config/configdef"
)

// variablePrefix is the prefix of the environment variables that set configs.
const variablePrefix = "KAFKA_"

// ClusterVariable is the environment variable that holds the cluster ID for formatting an unformatted directory.
const ClusterVariable = "CLUSTER_ID"

// Environment is the node configuration found in environment variables. It follows the rules of Apache Kafka's container image (KafkaDockerWrapper).
type Environment struct {
	// Properties holds the configs, sorted by variable name.
	Properties Properties
	// ClusterID is the value of CLUSTER_ID, or empty if the variable is not set.
	ClusterID string
	// Ignored lists the KAFKA_ variables that set no config because they are empty or belong to other programs. It omits the variables that the image
	// reserves for its own use.
	Ignored []IgnoredVariable
}

// IgnoredVariable is an environment variable that has no effect.
type IgnoredVariable struct {
	Name string
	// Suggestion is the variable that the operator probably intended, or empty if there is no suggestion.
	Suggestion string
	// Reason describes the problem if the variable looks like a mistake.
	Reason string
}

// IgnoreErrors adds the variables that ReadEnvironment rejected to e.Ignored. If a file configures the node, those variables may belong to other
// programs.
func (e *Environment) IgnoreErrors(err error) {
	for _, mistake := range NodeErrors(err) {
		e.Ignored = append(e.Ignored, IgnoredVariable{Name: mistake.From, Reason: mistake.Err.Error()})
	}
}

// imageVariables lists the variables that Apache Kafka's image excludes from server.properties or reads in its own scripts. They configure the JVM,
// its logging and its keystores.
var imageVariables = []string{
	"KAFKA_VERSION", "KAFKA_HEAP_OPTS", "KAFKA_LOG4J_OPTS", "KAFKA_OPTS", "KAFKA_JMX_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_GC_LOG_OPTS",
	"KAFKA_LOG4J_ROOT_LOGLEVEL", "KAFKA_LOG4J_LOGGERS", "KAFKA_TOOLS_LOG4J_LOGLEVEL", "KAFKA_JMX_HOSTNAME", "KAFKA_JMX_PORT",
	"KAFKA_SSL_KEYSTORE_FILENAME", "KAFKA_SSL_KEYSTORE_CREDENTIALS", "KAFKA_SSL_KEY_CREDENTIALS",
	"KAFKA_SSL_TRUSTSTORE_FILENAME", "KAFKA_SSL_TRUSTSTORE_CREDENTIALS",
}

// otherImageVariables maps the variables of other container images to their replacements.
var otherImageVariables = map[string]string{
	"KAFKA_CLUSTER_ID": ClusterVariable, "KAFKA_KRAFT_CLUSTER_ID": ClusterVariable,
	"KAFKA_ADVERTISED_HOST_NAME": "KAFKA_ADVERTISED_LISTENERS", "KAFKA_ADVERTISED_PORT": "KAFKA_ADVERTISED_LISTENERS",
	"KAFKA_HOST_NAME": "KAFKA_LISTENERS",
}

// Variable returns the environment variable that sets a config. A dot becomes _, an underscore __, and a dash ___.
func Variable(key string) string {
	return variablePrefix + strings.ToUpper(strings.NewReplacer(".", "_", "_", "__", "-", "___").Replace(key))
}

// variableKey returns the name of the config that an environment variable sets.
func variableKey(variable string) string {
	key := strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(variable, variablePrefix)), "_", ".")
	return strings.ReplaceAll(strings.ReplaceAll(key, "...", "-"), "..", "_")
}

// ReadEnvironment reads environment variables of the form NAME=VALUE. A variable is an error if it is a near misspelling of a known one, or if it
// uses the KAFKA_CFG_ prefix of another image. Other unknown variables are ignored, as in Apache Kafka's image, because many programs use the KAFKA_
// prefix. The error lists every problem (see NodeErrors).
func ReadEnvironment(variables []string) (Environment, error) {
	var e Environment
	p := &nodeParser{}
	prefixes := map[string]string{}
	for _, variable := range variables {
		if name, value, _ := strings.Cut(variable, "="); strings.HasPrefix(name, variablePrefix) && strings.HasSuffix(name, "_IMPL_PREFIX") {
			prefixes[variableKey(name)] = value
		}
	}
	for _, variable := range slices.Sorted(slices.Values(variables)) {
		name, value, _ := strings.Cut(variable, "=")
		_, plugin := PluginName(prefixes, variableKey(name))
		switch {
		case name == ClusterVariable && quoted(value):
			p.failVariable(name, quotedValueMessage)
		case name == ClusterVariable:
			e.ClusterID = strings.TrimSpace(value)
		case !strings.HasPrefix(name, variablePrefix) || slices.Contains(imageVariables, name) || serviceLink(name, value):
		case strings.TrimSpace(value) == "" && (plugin || !mayBeEmpty(variableKey(name))): // e.g. an unset ${VAR} in a Compose file
			e.Ignored = append(e.Ignored, IgnoredVariable{Name: name})
		case plugin || settable(variableKey(name)):
			property := Property{Name: variableKey(name), Value: value, From: name}
			if i := slices.IndexFunc(e.Properties, func(other Property) bool { return other.Name == property.Name }); i >= 0 {
				p.failVariable(name, "%s sets the same config", e.Properties[i].From)
				continue
			}
			e.Properties = append(e.Properties, property)
		default:
			e.unknownVariable(p, name)
		}
	}
	return e, p.failed()
}

// settable reports whether key is a current or removed server.properties config. Removed configs count because ParseNode has specific messages for
// them.
func settable(key string) bool {
	base := baseName(key)
	_, known := Lookup(ScopeNode, base)
	_, gone := Removed(key)
	return known || gone || isProviderConfig(key) || isMechanismKey(base) && base != key // per-mechanism configs need a listener prefix
}

// mayBeEmpty reports whether an empty value for a config is passed on rather than ignored.
func mayBeEmpty(key string) bool {
	k, ok := Lookup(ScopeNode, baseName(key))
	if !ok {
		return true
	}
	_, err := k.Parse("")
	return err == nil || k.Name == "log.dirs" // ignoring it would silently put data in the default directory
}

// unknownVariable rejects or ignores a variable that matches no known config.
func (e *Environment) unknownVariable(p *nodeParser, name string) {
	key := variableKey(name)
	if rest, ok := strings.CutPrefix(key, "cfg."); ok && settable(rest) {
		p.failVariable(name, "this variable belongs to a different container image; use %s", Variable(rest))
		return
	}
	if k := topicIndex[key]; k != nil && len(k.Fallback) > 0 {
		p.failVariable(name, "%s is a topic config; to set the default for all topics, use %s", key, Variable(k.Fallback[0].Name))
		return
	}
	if foreign(key) {
		e.Ignored = append(e.Ignored, IgnoredVariable{Name: name})
		return
	}
	if suggestion, ok := otherImageVariables[name]; ok {
		e.Ignored = append(e.Ignored, IgnoredVariable{Name: name, Suggestion: suggestion})
		return
	}
	suggestion, ok := Suggest(ScopeNode, key)
	switch {
	case !ok:
		e.Ignored = append(e.Ignored, IgnoredVariable{Name: name})
	case editDistance(key, suggestion, maxTypoDistance+1) <= maxTypoDistance:
		p.failVariable(name, "unknown variable; did you mean %s?", Variable(suggestion))
	default:
		e.Ignored = append(e.Ignored, IgnoredVariable{Name: name, Suggestion: Variable(suggestion)})
	}
}

// maxTypoDistance is the largest edit distance at which an unknown variable counts as a typo. A variable that is further from every config may belong
// to another program, so it does not prevent startup.
const maxTypoDistance = 2

func (p *nodeParser) failVariable(name, format string, args ...any) {
	p.errs = append(p.errs, &NodeError{From: name, Err: fmt.Errorf(format, args...)})
}

// serviceLink reports whether a variable is a Kubernetes service link, such as KAFKA_SERVICE_HOST or KAFKA_PORT_9092_TCP_ADDR. Kubernetes sets these
// in every container if a service is named kafka or kafka-something.
func serviceLink(name, value string) bool {
	if strings.Contains(name, "_SERVICE_HOST") || strings.Contains(name, "_SERVICE_PORT") {
		return true
	}
	_, port, ok := strings.Cut(name, "_PORT_")
	protocol := strings.TrimLeft(port, "0123456789")
	return ok && len(protocol) < len(port) && (strings.HasPrefix(protocol, "_TCP") || strings.HasPrefix(protocol, "_UDP")) ||
		strings.HasSuffix(name, "_PORT") && strings.Contains(value, "://")
}

// ParseOverride parses KEY=VALUE, the argument of kafka-server-start's --override option.
func ParseOverride(text string) (Property, error) {
	name, value, ok := strings.Cut(text, "=")
	if name = strings.TrimSpace(name); !ok || name == "" {
		key, _, _ := strings.Cut(name, " ") // the error is logged, and the rest may be a secret
		key, _, _ = strings.Cut(key, ":")
		return Property{}, fmt.Errorf("--override %s: expected KEY=VALUE", key)
	}
	return Property{Name: name, Value: strings.TrimSpace(value), From: "--override"}, nil
}

// With returns p overridden by others, as if their lines were appended to the file.
func (p Properties) With(others Properties) Properties {
	out := slices.Clone(p)
	for _, other := range others {
		if i := slices.IndexFunc(out, func(old Property) bool { return old.Name == other.Name }); i >= 0 {
			old := out[i]
			other.Earlier = old.Earlier
			if old.Line > 0 {
				other.Earlier = append(slices.Clone(old.Earlier), [2]int{old.Line, old.Last})
			}
			out = slices.Delete(out, i, i+1)
		}
		out = append(out, other)
	}
	return out
}

// WithListeners derives listeners if a broker has only the environment variable for advertised.listeners. Like Apache Kafka's image, it binds the
// same ports on all interfaces. If advertised.listeners comes from a file, listeners keeps its default, as with kafka-server-start.
func (p Properties) WithListeners() Properties {
	listeners, _ := p.Get("listeners")
	roles, _ := p.Get("process.roles")
	i := slices.IndexFunc(p, func(a Property) bool { return a.From == Variable("advertised.listeners") })
	if i < 0 || strings.TrimSpace(listeners) != "" || strings.TrimSpace(roles) == "controller" {
		return p
	}
	var bind []string
	for _, entry := range configdef.SplitList(strings.TrimSpace(p[i].Value)) {
		name, address, _ := strings.Cut(entry, "://")
		bind = append(bind, name+"://0.0.0.0"+address[max(0, strings.LastIndexByte(address, ':')):])
	}
	return p.With(Properties{{Name: "listeners", Value: strings.Join(bind, ","), From: Variable("advertised.listeners")}})
}

// inVariables replaces the config names in text with the environment variables that set them.
func inVariables(text string) string {
	var b strings.Builder
	for len(text) > 0 {
		end := strings.IndexFunc(text, func(r rune) bool { return !keyLetter(r) })
		if end < 0 {
			end = len(text)
		}
		word := text[:end]
		key := strings.TrimRight(word, ".")
		if _, ok := Lookup(ScopeNode, key); ok && (strings.Contains(key, ".") || strings.HasPrefix(text[end:], "=")) {
			word = Variable(key) + word[len(key):]
		}
		b.WriteString(word)
		if end < len(text) {
			b.WriteString(text[end : end+1])
			end++
		}
		text = text[end:]
	}
	return b.String()
}

func keyLetter(r rune) bool {
	return r == '.' || r == '-' || r == '_' || '0' <= r && r <= '9' || 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z'
}
