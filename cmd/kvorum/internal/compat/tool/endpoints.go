package tool

import (
	"strings"

	"kvorum/admin"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
)

// Endpoints holds the connection options of a tool that connects to either brokers or controllers.
type Endpoints struct{ Server, Controller, CommandConfig string }

// Access returns the addresses and security settings that the tool connects with.
func (t *Endpoints) Access(vars env.Vars) (admin.Access, error) {
	if (t.Server == "") == (t.Controller == "") {
		return admin.Access{}, exit.UsageError("name brokers with --bootstrap-server or controllers with --bootstrap-controller, and not both")
	}
	properties, err := configfile.ClientProperties(t.CommandConfig)
	if err != nil {
		return admin.Access{}, err
	}
	access := admin.Access{Brokers: strings.Split(t.Server+t.Controller, ","), Timeout: Timeout}
	if t.Controller != "" && properties["process.roles"] != "" && properties["security.protocol"] == "" {
		// The file is a node's server.properties, as for add-controller, and has no client security settings.
		if cfg, err := configfile.ReadNode(vars, t.CommandConfig); err == nil {
			access.Security, err = connect.NodeSecurity(vars, cfg)
			return access, err
		}
	}
	access.Security, err = connect.Security(vars, properties, t.CommandConfig)
	return access, err
}
