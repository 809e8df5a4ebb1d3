package brokerconfig

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/config"
	"kvorum/config/jaas"
	"kvorum/internal/kafka"
)

// Target is the migration step for which a file is converted.
type Target string

// The targets, in migration order.
const (
	// Migration is ZooKeeper mode plus the configs that make a broker register with the KRaft controllers.
	Migration Target = "migration"
	// ApacheKRaft is an Apache Kafka broker in KRaft mode.
	ApacheKRaft Target = "apache-kraft"
	// Kvorum is a kvorum broker.
	Kvorum Target = "kvorum"
)

// Targets lists all targets in migration order.
var Targets = []Target{Migration, ApacheKRaft, Kvorum}

// Options holds the conversion inputs that are not in the file.
type Options struct {
	Target Target
	// ID is the broker ID to use if the file has none (broker.id.generation.enable), or -1 if it is unknown.
	ID kafka.BrokerID
	// Controllers holds the controller addresses, either ID@HOST:PORT,... for controller.quorum.voters or HOST:PORT,... for
	// controller.quorum.bootstrap.servers. If it is empty, the addresses in the file are kept.
	Controllers string
	// Allow lists configs that should not be refused. An entry that ends in an asterisk matches by prefix. The note for an allowed config states what
	// happens to it instead.
	Allow []string
	// ControllerProtocol is the security protocol of the controller listener, such as SASL_SSL. If it is empty, the protocol comes from the file, and
	// defaults to the inter-broker protocol.
	ControllerProtocol string
	// JAAS is the broker's JAAS file, or nil if there is none. Apache Kafka brokers continue to read the file itself.
	JAAS jaas.File
	// Providers resolves placeholders, and CheckFiles loads the files of a listener. They only validate the Kvorum target, and may be nil.
	Providers  config.ProviderFactory
	CheckFiles func(*config.Listener) error
}

// Action is what the conversion does with a config.
type Action string

// The possible actions.
const (
	Kept    Action = "kept"
	Changed Action = "changed"
	Added   Action = "added"
	Dropped Action = "dropped"
	Refused Action = "refused"
)

// Note describes what the conversion does with one config.
type Note struct {
	Key    string `json:"key"`
	Line   int    `json:"line,omitempty"` // line in the input file; 0 for an added config
	Action Action `json:"action"`
	// From and To are the old and new values, with secrets redacted.
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	// Why explains the action. It is empty if the config is kept and its meaning is unchanged.
	Why string `json:"why,omitempty"`
	// Allowable is true if --allow can override this refusal.
	Allowable bool `json:"allowable,omitempty"`

	value string // To, without redaction
}

// Result is a converted file.
type Result struct {
	// Text is the new file, or "" if any config is refused.
	Text  string
	Notes []Note // in file order, followed by the notes for added configs
}

// Refused returns the notes for refused configs.
func (r *Result) Refused() []Note {
	var out []Note
	for _, n := range r.Notes {
		if n.Action == Refused {
			out = append(out, n)
		}
	}
	return out
}

// maxKeys limits the work done if the input is the wrong file. Kafka has about 400 broker configs.
const maxKeys = 2000

// Convert converts the text of a server.properties file. It returns an error if the text is not a valid properties file or if the options are
// invalid.
func Convert(text string, o Options) (*Result, error) {
	if !slices.Contains(Targets, o.Target) {
		return nil, fmt.Errorf("unknown target %q: valid targets are %v", o.Target, Targets)
	}
	if err := checkControllers(o.Controllers); err != nil {
		return nil, err
	}
	if _, known := kafka.ParseSecurityProtocol(o.ControllerProtocol); o.ControllerProtocol != "" && !known {
		return nil, fmt.Errorf("invalid controller protocol %q: must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", o.ControllerProtocol)
	}
	properties, err := config.Parse(text)
	if err != nil {
		return nil, err
	}
	if len(properties) > maxKeys {
		return nil, fmt.Errorf("the file has %d configs, which exceeds the limit of %d", len(properties), maxKeys)
	}
	r := &Result{Notes: Decide(properties, o)}
	out := write(text, properties, r.Notes, o.Target)
	if o.Target == Kvorum {
		r.validate(out, o)
	}
	if len(r.Refused()) == 0 {
		r.Text = out
	}
	return r, nil
}

// write generates the new text. It copies the old lines, replaces or omits the lines of changed or dropped configs, and appends the added configs
// below a comment.
func write(text string, properties config.Properties, notes []Note, target Target) string {
	lines := splitLines(text)
	end := "\n"
	if len(lines) > 0 && strings.HasSuffix(lines[0], "\r\n") {
		end = "\r\n"
	}
	for _, p := range properties {
		for _, old := range p.Earlier { // overridden duplicates have no effect
			clear(lines[old[0]-1 : min(old[1], len(lines))])
		}
	}
	var b strings.Builder
	next := 0 // index of the first line not yet written
	for i, p := range properties {
		for ; next < p.Line-1; next++ {
			b.WriteString(lines[next])
		}
		switch notes[i].Action {
		case Kept:
			for ; next < min(p.Last, len(lines)); next++ {
				b.WriteString(lines[next])
			}
		case Changed:
			b.WriteString(line(p.Name, notes[i].value) + end)
		}
		next = min(p.Last, len(lines)) // a trailing continuation extends one line past the end
	}
	for ; next < len(lines); next++ {
		b.WriteString(lines[next])
	}
	comment := false
	for _, n := range notes {
		if n.Action != Added {
			continue
		}
		if !comment {
			b.WriteString(separator(b.String(), end))
			b.WriteString("# kvorum migrate broker-config --to " + string(target) + end)
			comment = true
		}
		b.WriteString(line(n.Key, n.value) + end)
	}
	return b.String()
}

// separator returns the line endings needed to terminate the last line of text and, if that line ends in a continuation, its value.
func separator(text, end string) string {
	lines := splitLines(text)
	if len(lines) == 0 {
		return ""
	}
	last := strings.TrimRight(lines[len(lines)-1], "\r\n")
	out := ""
	if last == lines[len(lines)-1] {
		out = end
	}
	if (len(last)-len(strings.TrimRight(last, `\`)))%2 == 1 {
		out += end
	}
	if strings.HasSuffix(text, "\r") && strings.HasPrefix(out, "\n") {
		out = end + out // the first \n combines with the preceding \r
	}
	return out
}

// splitLines splits text after each \n, \r or \r\n. Each line keeps its terminator.
func splitLines(text string) []string {
	var lines []string
	for text != "" {
		i := strings.IndexAny(text, "\r\n")
		switch {
		case i < 0:
			i = len(text)
		case strings.HasPrefix(text[i:], "\r\n"):
			i += 2
		default:
			i++
		}
		lines = append(lines, text[:i])
		text = text[i:]
	}
	return lines
}

// escapes escapes the special characters in a properties file value.
var escapes = strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`, "\t", `\t`, "\f", `\f`)

// keyEscapes escapes the additional characters that are special in a property name.
var keyEscapes = strings.NewReplacer(" ", `\ `, "=", `\=`, ":", `\:`, "#", `\#`, "!", `\!`)

// line formats a config as a line of a properties file.
func line(key, value string) string {
	key = keyEscapes.Replace(escapes.Replace(key))
	value = escapes.Replace(value)
	if strings.HasPrefix(value, " ") {
		value = `\` + value
	}
	return key + "=" + value
}

// redacted returns value, or a placeholder if the config may hold a secret.
func redacted(key, value string) string {
	if k, ok := config.Lookup(config.ScopeNode, key); ok {
		if k.Sensitive() && value != "" {
			return "(hidden)"
		}
		return value
	}
	for _, word := range []string{"password", "secret", "jaas", "credential", "token", "key", "connection.string"} {
		if strings.Contains(strings.ToLower(key), word) && value != "" {
			return "(hidden)"
		}
	}
	return value
}

// Secret reports whether the value of a config must be redacted.
func Secret(key string) bool { return redacted(key, "x") != "x" }

// checkControllers validates the controller addresses.
func checkControllers(text string) error {
	if text == "" {
		return nil
	}
	k, _ := config.Lookup(config.ScopeNode, quorumKey(text))
	if _, err := k.Parse(text); err != nil {
		return fmt.Errorf("invalid controllers %q: %w", text, err)
	}
	return nil
}

// quorumKey returns the name of the config that takes the given controller addresses.
func quorumKey(controllers string) string {
	if strings.Contains(controllers, "@") {
		return "controller.quorum.voters"
	}
	return "controller.quorum.bootstrap.servers"
}
