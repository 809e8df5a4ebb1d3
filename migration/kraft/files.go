package kraft

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"kvorum/config"
	"kvorum/migration"
)

const (
	// newDirectory and raftPort are placeholders for values that only the operator knows.
	newDirectory = "/NEW/DIRECTORY"
	raftPort     = "RAFT-PORT"
	// currentValuePlaceholder stands for a value in the old file that the controller does not report.
	currentValuePlaceholder = "(same as the current value)"
	// inJAASFile stands for credentials in a JAAS file, which Apache Kafka nodes can read and kvorum nodes cannot.
	inJAASFile   = "(the KafkaServer entry of the controller's JAAS file, on one line)"
	listenerName = "CONTROLLER" // the conventional name
)

// files returns the config files of the new controllers.
func files(f *Facts) []migration.Change {
	var raft []string
	for _, c := range f.Controllers {
		raft = append(raft, fmt.Sprintf("%d@%s", c.ID, net.JoinHostPort(host(c.Address), raftPort)))
	}
	var out []migration.Change
	for i := range f.Controllers {
		c := &f.Controllers[i]
		lines := append(identity(f, c), "kvorum.raft.voters="+strings.Join(raft, ","))
		if !loopback(c.Address) {
			lines = append(lines, "kvorum.raft.tls.certificate.file=raft.pem", "kvorum.raft.tls.key.file=raft.pem", "kvorum.raft.tls.ca.file=raft-ca.pem")
		}
		if c.Static == nil {
			lines = append(lines, defaultLines(f, c)...)
		} else {
			lines = append(lines, withSettings(kept(f, c), c)...)
		}
		out = append(out, migration.Change{Node: fmt.Sprintf("controller %d", c.ID), Add: lines})
	}
	return out
}

// identity returns the lines that replace the node's identity, directory and quorum configs.
func identity(f *Facts, c *Controller) []string {
	lines := []string{
		"process.roles=controller", fmt.Sprintf("node.id=%d", c.ID), "log.dirs=" + newDirectory,
		"kvorum.raft.listener=" + net.JoinHostPort(host(c.Address), raftPort),
	}
	if f.KRaftVersion == 0 {
		return append(lines, "controller.quorum.voters="+cmp.Or(c.Static["controller.quorum.voters"], currentValuePlaceholder))
	}
	return append(lines, "controller.quorum.bootstrap.servers="+strings.Join(bootstrap(f), ","))
}

// replaced reports whether a config is replaced by identity or is no longer needed.
func replaced(key string) bool {
	switch key {
	case "process.roles", "node.id", "broker.id", "log.dir", "log.dirs", "metadata.log.dir", "controller.quorum.voters", "controller.quorum.bootstrap.servers":
		return true
	}
	return strings.HasPrefix(key, "kvorum.raft.") || strings.HasPrefix(key, "zookeeper.") || strings.HasPrefix(key, "kvorum.migration.")
}

// defaultLines returns typical config lines for a controller that did not report its config.
func defaultLines(f *Facts, c *Controller) []string {
	lines := []string{"listeners=" + listenerName + "://" + cmp.Or(c.Address, "HOST:PORT"), "controller.listener.names=" + listenerName}
	if f.Image.ACLCount() > 0 {
		lines = append(lines, "authorizer.class.name="+config.StandardAuthorizer, "super.users="+currentValuePlaceholder)
	}
	return append(lines, f.TieredStorageLines()...)
}

// kept returns the lines of the old file that also apply to kvorum controllers, such as listener security and controller behavior. It adds the lines
// for connecting to the inter-broker listener, which Apache Kafka controllers do not need.
func kept(f *Facts, c *Controller) []string {
	values := maps.Clone(c.Static)
	maps.Copy(values, fromJAASFile(c.Static))
	maps.Copy(values, f.InterBrokerProperties(c.Static))
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if effect, err := checkLine(key, values[key]); effect && err == nil && !replaced(key) {
			lines = append(lines, key+"="+strings.ReplaceAll(cmp.Or(values[key], currentValuePlaceholder), `\`, `\\`))
		}
	}
	return lines
}

// checkLine reports whether a line has an effect on kvorum controllers, and returns an error if they reject it. A withheld value is assumed to be
// valid.
func checkLine(key, value string) (effect bool, err error) {
	if k, known := config.Lookup(config.ScopeNode, key); known && value == "" {
		value = k.Default.Text
	}
	return config.CheckControllerLine(config.Property{Name: key, Value: value})
}

// fromJAASFile returns placeholders for the sasl.jaas.config lines that the controller's listeners need and its file lacks.
func fromJAASFile(file map[string]string) map[string]string {
	found := map[string]string{}
	for name := range strings.SplitSeq(file["controller.listener.names"], ",") {
		name = strings.TrimSpace(name)
		if !strings.HasPrefix(migration.ListenerProtocol(file, name), "SASL_") {
			continue
		}
		own := "listener.name." + strings.ToLower(name) + "."
		mechanisms := cmp.Or(file[own+"sasl.enabled.mechanisms"], file["sasl.enabled.mechanisms"], config.GSSAPI)
		for mechanism := range strings.SplitSeq(mechanisms, ",") {
			key := own + strings.ToLower(strings.TrimSpace(mechanism)) + ".sasl.jaas.config"
			if _, ok := file[key]; !ok {
				found[key] = inJAASFile
			}
		}
	}
	return found
}

// bootstrap returns the known controller addresses.
func bootstrap(f *Facts) []string {
	var out []string
	for _, c := range f.Controllers {
		if c.Address != "" {
			out = append(out, c.Address)
		}
	}
	if len(out) == 0 {
		return []string{"HOST:PORT"}
	}
	return out
}

func host(address string) string {
	if h, _, err := net.SplitHostPort(address); err == nil {
		return h
	}
	return "HOST"
}

// loopback reports whether an address is a loopback address, for which Raft needs no certificates.
func loopback(address string) bool {
	e, err := config.ParseEndpoint(address)
	return err == nil && e.Loopback()
}
