package kraft

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/migration"
)

// steps returns the steps that the operator must perform.
func steps(f *Facts) []migration.Step {
	running := " --bootstrap-controller " + strings.Join(bootstrap(f), ",")
	if secured(f) {
		running += " --command-config client.properties"
	}
	return []migration.Step{
		{Title: "Write a server.properties for each kvorum controller", Why: "keep the IDs and listeners so that the brokers find the new controllers at the " +
			"same addresses; use a new directory and keep the old one for rollback", Nodes: files(f), Commands: certificates(f)},
		{Title: "Save this plan for step 5, then stop all Apache Kafka controllers",
			Commands: []string{"kvorum migrate kraft plan" + running + " --check -o json > plan.json"},
			Why:      "until step 4, the brokers serve produce and fetch requests, but topics cannot be created and leaders cannot be elected"},
		{Title: "On each controller host, import the old directories (or copies) of a majority of the controllers, preferably all",
			Why: "the digest must be the same on every host; the old directories are not modified",
			Commands: []string{"kvorum storage format -c server.properties --import OLD/1 --import OLD/2 --import OLD/3 --dry-run",
				"kvorum storage format -c server.properties --import OLD/1 --import OLD/2 --import OLD/3"}},
		{Title: "Start the kvorum controllers", Why: "the brokers do not need a restart", Commands: []string{"kvorum server --config server.properties"}},
		{Title: "Verify the metadata against the old directory that the import used, and the configs against the plan",
			Commands: []string{"kvorum migrate kraft verify OLD/1 --plan plan.json" + running}},
		{Title: "To switch to kvorum brokers: replace one broker at a time, with the same log directories, while all replicas are in sync",
			Why: "broker-config refuses configs that kvorum brokers do not support yet",
			Commands: []string{"kvorum migrate broker-config server.properties --to kvorum --out kvorum.properties",
				"kvorum server --config kvorum.properties"}, Nodes: f.ToKvorum()},
		{Title: "To roll back to Apache Kafka controllers", Why: "before step 4, restart the old controllers; after step 4, stop the kvorum controllers, export " +
			"from the one with the latest log for a majority of the node IDs, start Apache Kafka controllers on the exports, and verify",
			Commands: []string{"kvorum metadata export DIR --to NEW/1 --node-id " + firstID(f),
				"kvorum migrate kraft verify DIR --plan plan.json" + running}},
	}
}

// secured reports whether commands need TLS or SASL settings to connect to the controller listener.
func secured(f *Facts) bool {
	return slices.ContainsFunc(f.Controllers, func(c Controller) bool {
		first, _, _ := strings.Cut(c.Static["controller.listener.names"], ",")
		return first != "" && migration.ListenerProtocol(c.Static, first) != "PLAINTEXT"
	})
}

func firstID(f *Facts) string {
	if len(f.Controllers) == 0 {
		return "ID"
	}
	return fmt.Sprint(f.Controllers[0].ID)
}

// certificates returns the commands that create certificates for the Raft port, or nil if none are needed.
func certificates(f *Facts) []string {
	var nodes []string
	for _, c := range f.Controllers {
		if loopback(c.Address) {
			return nil
		}
		nodes = append(nodes, fmt.Sprintf("%d@%s", c.ID, host(c.Address)))
	}
	return []string{"kvorum tls init", "kvorum tls issue --node " + strings.Join(nodes, ",") + "   (copy node-ID/raft.pem and raft-ca.pem to each controller)"}
}
