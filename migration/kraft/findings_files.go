package kraft

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/migration"
)

// checkFiles reports configs of the old controllers that the new controllers do not support.
func checkFiles(f *Facts) []migration.Finding {
	var out []migration.Finding
	rejected, why := map[string][]kafka.NodeID{}, map[string]error{}
	for _, c := range f.Controllers {
		if c.Err != nil {
			out = append(out, migration.Finding{Check: "controller-settings", Severity: migration.Blocker,
				Text: fmt.Sprintf("controller %d did not report its config, so the lines below use typical values: %v", c.ID, c.Err),
				Do:   "start the controller, and authenticate to it as a super user"})
		}
		for key, value := range c.Static {
			if _, gone := config.Removed(key); gone || replaced(key) {
				continue
			}
			if _, err := checkLine(key, value); err != nil {
				rejected[key], why[key] = append(rejected[key], c.ID), err
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(rejected)) {
		finding := migration.Finding{Check: "controller-config", Severity: migration.Blocker,
			Text: fmt.Sprintf("%s (controller %s): %v", key, migration.FormatList(rejected[key]), why[key]),
			Do:   "the config is omitted below; check the effect of removing it, then ignore this finding with --allow controller-config"}
		if _, known := config.Lookup(config.ScopeNode, key); !known && !strings.HasPrefix(key, "listener.name.") {
			finding.Severity, finding.Do = migration.Note, "the config is omitted below; check whether a plugin reads it"
		}
		out = append(out, finding)
	}
	return out
}

// checkNodePrincipals reports clusters that rely on allow.everyone.if.no.acl.found to authorize brokers. Apache Kafka controllers then accept any
// principal as a node, but kvorum controllers require node principals to be authorized explicitly.
func checkNodePrincipals(f *Facts) []migration.Finding {
	i := slices.IndexFunc(f.Controllers, func(c Controller) bool { return c.Static != nil })
	if i < 0 {
		return nil
	}
	file := f.Controllers[i].Static
	listener, _, _ := strings.Cut(file["controller.listener.names"], ",")
	everyone, set := file["allow.everyone.if.no.acl.found"] // the value is usually withheld
	if file["authorizer.class.name"] == "" || !set || everyone == "false" || migration.ListenerProtocol(file, listener) == "PLAINTEXT" {
		return nil
	}
	// Neither the brokers' principals nor the value of super.users can be queried, so only the operator can complete this check.
	finding := migration.Finding{Check: "node-principals", Severity: migration.Blocker,
		Text: "allow.everyone.if.no.acl.found authorizes brokers as cluster nodes on the secured listener of Apache Kafka controllers, but not on kvorum controllers",
		Do:   "add the brokers' principals to super.users on the controllers, or grant them CLUSTER_ACTION on the cluster; then pass --allow node-principals"}
	return []migration.Finding{finding}
}
