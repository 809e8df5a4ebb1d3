package brokerconfig

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"kvorum/config"
)

const (
	migrationEnable  = "zookeeper.metadata.migration.enable"
	listenerNames    = "controller.listener.names"
	protocolMap      = "listener.security.protocol.map"
	authorizer       = "authorizer.class.name"
	voters           = "controller.quorum.voters"
	bootstrapServers = "controller.quorum.bootstrap.servers"
)

// file holds a broker's parsed properties and the conversion options.
type file struct {
	values map[string]string
	o      Options
}

// value returns the value in the file, or the config's default if the file does not set it.
func (f *file) value(key string) string {
	if v, ok := f.values[key]; ok {
		return v
	}
	if k, ok := config.Lookup(config.ScopeNode, key); ok {
		return k.Default.Text
	}
	return ""
}

func (f *file) has(key string) bool { _, ok := f.values[key]; return ok }

// Decide returns a note for each property in order, followed by notes for the added configs. It does not need the text of the file, because a plan
// has only the values that a broker reports.
func Decide(properties config.Properties, o Options) []Note {
	f := &file{values: properties.Map(), o: o}
	wants := f.wants()
	var notes []Note
	for _, p := range properties {
		notes = append(notes, f.allowed(f.note(p, wants)))
	}
	for _, w := range wants {
		if f.has(w.key) {
			continue
		}
		n := Note{Key: w.key, Action: Added, value: w.value, To: redacted(w.key, w.value), Why: w.why}
		if w.refuse != "" {
			n = Note{Key: w.key, Action: Refused, Why: w.refuse}
		}
		notes = append(notes, n)
	}
	return notes
}

// note decides the action for one property.
func (f *file) note(p config.Property, wants []want) Note {
	n := Note{Key: p.Name, Line: p.Line, Action: Kept, From: redacted(p.Name, p.Value), To: redacted(p.Name, p.Value), value: p.Value}
	if i := slices.IndexFunc(wants, func(w want) bool { return w.key == p.Name }); i >= 0 {
		switch w := wants[i]; {
		case w.refuse != "":
			return n.refused(w.refuse, false)
		case w.value != p.Value:
			n.Action, n.Why, n.value, n.To = Changed, w.why, w.value, redacted(p.Name, w.value)
			return n
		}
		return n
	}
	if f.o.Target == Migration {
		return f.zooKeeper(n, p)
	}
	if why := zooKeeperOnly(p.Name); why != "" {
		return n.dropped(why)
	}
	if f.o.Target == Kvorum {
		return kvorum(n, p, f.values)
	}
	return apache(n, p)
}

// refused returns n with its action set to Refused.
func (n Note) refused(why string, allowable bool) Note {
	n.Action, n.To, n.value, n.Why, n.Allowable = Refused, "", "", why, allowable
	return n
}

// dropped returns n with its action set to Dropped.
func (n Note) dropped(why string) Note {
	n.Action, n.To, n.value, n.Why = Dropped, "", "", why
	return n
}

// allowed overrides a refusal if the config is in Options.Allow. The line is kept for Apache Kafka brokers, which support it, and dropped for kvorum
// brokers.
func (f *file) allowed(n Note) Note {
	if n.Action != Refused || !n.Allowable || !slices.ContainsFunc(f.o.Allow, func(a string) bool {
		prefix, all := strings.CutSuffix(a, "*")
		return a == n.Key || all && strings.HasPrefix(n.Key, prefix)
	}) {
		return n
	}
	n.Allowable = false
	n.Why = "allowed: " + n.Why
	if f.o.Target == Kvorum {
		return n.dropped(n.Why)
	}
	n.Action, n.To, n.value = Kept, n.From, f.values[n.Key]
	return n
}

// want is a config that a target requires.
type want struct {
	key, value, why string
	refuse          string // reason that no value is available
}

// wants returns the configs that the target requires, with their values.
func (f *file) wants() []want {
	var out []want
	add := func(key, value, why string) { out = append(out, want{key: key, value: value, why: why}) }
	id, refuse := f.id()
	switch f.o.Target {
	case Migration:
		out = append(out, want{key: "broker.id", value: id, refuse: refuse, why: "a migrating broker must have its ID in its configuration"})
		add(migrationEnable, "true", "makes the broker also register with the KRaft controllers")
	default:
		add("process.roles", "broker", "enables KRaft mode")
		out = append(out, want{key: "node.id", value: id, refuse: refuse, why: "the broker ID, which must match meta.properties in the log directories"})
	}
	out = append(out, f.quorum()...)
	add(listenerNames, f.controllerListener(), "names the controller listener; the broker does not listen on it")
	out = append(append(out, f.protocols()), f.controllerSecurity()...)
	out = append(out, f.oldDefaults()...)
	if f.o.Target == Kvorum {
		out = append(append(out, f.renamed()...), f.logins()...)
	}
	for i := range out {
		if w := &out[i]; w.key == "process.roles" && strings.Contains(f.values[w.key], "controller") {
			w.refuse = "this is a combined node, but kvorum controllers replace its controller role; create a separate file for the broker, without the controller " +
				"listener"
		}
	}
	if f.o.Target == Migration && !f.has("zookeeper.connect") {
		out = append(out, want{key: "zookeeper.connect", refuse: "the file is not for a broker in ZooKeeper mode; use the file from before the switch to KRaft mode"})
	}
	return out
}

// oldDefaults returns the default of Kafka 3 without which a kvorum broker would reject records that the cluster accepts today. It is added when a file
// leaves ZooKeeper mode, because a later file does not reveal the release that it was written for.
func (f *file) oldDefaults() []want {
	const key = "log.message.timestamp.after.max.ms"
	if f.o.Target == Migration || !f.has("zookeeper.connect") || f.has(key) || f.has("log.message.timestamp.difference.max.ms") {
		return nil
	}
	return []want{{key: key, value: strconv.FormatInt(math.MaxInt64, 10),
		why: "keeps the default of Kafka 3; kvorum and Kafka 4 would reject records with a timestamp more than one hour ahead"}}
}

// renamed returns the configs that replace deprecated ones, with the old values.
func (f *file) renamed() []want {
	var out []want
	for _, r := range []struct{ old, new string }{
		{"delegation.token.master.key", "delegation.token.secret.key"},
		{"log.message.timestamp.difference.max.ms", "log.message.timestamp.before.max.ms"},
		{"log.message.timestamp.difference.max.ms", "log.message.timestamp.after.max.ms"},
	} {
		if v, ok := f.values[r.old]; ok && !f.has(r.new) {
			out = append(out, want{key: r.new, value: v, why: "replaces " + r.old})
		}
	}
	return out
}

// id returns the broker ID, or the reason that it cannot be determined.
func (f *file) id() (id, refuse string) {
	node, broker := f.values["node.id"], f.values["broker.id"]
	if node != "" && broker != "" && node != broker {
		return "", fmt.Sprintf("node.id=%s conflicts with broker.id=%s", node, broker)
	}
	for _, id = range []string{node, broker} {
		if id == "" || id == "-1" { // -1 means that ZooKeeper generates the ID
			continue
		}
		n, err := strconv.ParseInt(id, 10, 32)
		switch {
		case err != nil || n < 0:
			return "", fmt.Sprintf("invalid broker ID %q", id)
		case f.o.ID >= 0 && int32(n) != int32(f.o.ID):
			return "", fmt.Sprintf("the file sets broker ID %s, but %d was specified", id, f.o.ID)
		}
		return id, ""
	}
	if f.o.ID < 0 {
		return "", "the file has no broker ID, so the ID was generated by ZooKeeper; pass the broker.id from meta.properties in the log directory with --id"
	}
	return strconv.Itoa(int(f.o.ID)), ""
}

// quorum returns the config that holds the controller addresses.
func (f *file) quorum() []want {
	why := "the controller addresses"
	key := quorumKey(f.o.Controllers)
	switch {
	case f.o.Controllers != "":
	case f.has(voters):
		return []want{{key: voters, value: f.values[voters]}}
	case f.has(bootstrapServers):
		return []want{{key: bootstrapServers, value: f.values[bootstrapServers]}}
	default:
		return []want{{key: voters, refuse: "the file has no controller addresses; specify them with --controllers ID@HOST:PORT,..."}}
	}
	return []want{{key: key, value: f.o.Controllers, why: why}}
}

// controllerListener returns the name of the controller listener. If the file does not set one, it chooses a name that none of the broker's listeners
// uses.
func (f *file) controllerListener() string {
	if v := f.values[listenerNames]; v != "" {
		return v
	}
	name := "CONTROLLER"
	for strings.Contains(strings.ToUpper(f.value("listeners")), name+"://") {
		name += "_QUORUM"
	}
	return name
}

// protocols returns listener.security.protocol.map with the controller listener added.
func (f *file) protocols() want {
	w := want{key: protocolMap, value: f.value(protocolMap), why: "includes the controller listener"}
	for name := range strings.SplitSeq(f.controllerListener(), ",") {
		if name = strings.TrimSpace(name); f.protocol(name) == "" {
			w.value += "," + name + ":" + f.controllerProtocol(name)
		}
	}
	if inter := f.interBroker(); f.o.Target == Migration && f.protocol(inter) == "" {
		w.refuse = fmt.Sprintf("inter-broker listener %s has no security protocol in %s", inter, protocolMap)
	}
	return w
}

// interBroker returns the name of the inter-broker listener.
func (f *file) interBroker() string {
	if v := f.values["inter.broker.listener.name"]; v != "" {
		return v
	}
	return f.value("security.inter.broker.protocol") // Kafka names the listener after its protocol
}

// protocol returns the security protocol of a listener, or "" if the listener is not in the protocol map.
func (f *file) protocol(listener string) string {
	return config.MappedProtocol(f.value(protocolMap), listener)
}
