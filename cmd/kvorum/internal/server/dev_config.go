package server

import (
	"fmt"
	"path/filepath"

	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/redact"
	"kvorum/config"
	"kvorum/config/external"
)

// devOwnedConfigs maps the configs that --override cannot set to the alternative. Formatting, cleanup and the security warning depend on them.
var devOwnedConfigs = map[string]string{
	"listeners": "--listen, --port and --controller-port", "advertised.listeners": "--advertise",
	"log.dirs": "--dir", "log.dir": "--dir", "metadata.log.dir": "--dir",
	"process.roles": "`kvorum server`", "node.id": "`kvorum server`", "broker.id": "`kvorum server`",
	"controller.quorum.voters": "`kvorum server`", "controller.quorum.bootstrap.servers": "`kvorum server`", "controller.listener.names": "`kvorum server`",
}

// node returns the node's configuration, built from the flags instead of a server.properties file.
func (f *devFlags) node() (*config.Node, error) {
	overrides, err := f.parseOverrides()
	if err != nil {
		return nil, err
	}
	listeners, err := f.listeners()
	if err != nil {
		return nil, err
	}
	tiering, err := f.tiering()
	if err != nil {
		return nil, err
	}
	properties, err := config.Parse("process.roles=broker,controller\nnode.id=1\n" + listeners + tiering + f.console() +
		"controller.quorum.bootstrap.servers=" + f.controller() + "\ncontroller.listener.names=CONTROLLER\n" +
		"group.initial.rebalance.delay.ms=0\n" +
		"log.dirs=" + filepath.ToSlash(filepath.Join(f.dir, "node-1")) + "\n")
	if err != nil {
		return nil, err
	}
	if f.ephemeral {
		properties = properties.With(config.Properties{{Name: config.LogFlushBeforeAck, Value: "false"}})
	}
	cfg, err := external.LoadNode(properties.With(overrides), "")
	if err != nil {
		return nil, err
	}
	cfg.Repeated = nil // These entries would refer to the lines of a file that the user never sees.
	redact.Register("--override", cfg.Resolver)
	return cfg, nil
}

func (f *devFlags) parseOverrides() (overrides config.Properties, _ error) {
	for _, text := range f.overrides {
		p, err := config.ParseOverride(text)
		if err != nil {
			return nil, exit.UsageError(err.Error())
		}
		if instead, owned := devOwnedConfigs[p.Name]; owned {
			return nil, exit.UsageError(fmt.Sprintf("--override cannot set %s in a development cluster: use %s", p.Name, instead))
		}
		overrides = overrides.With(config.Properties{p})
	}
	return overrides, nil
}

// console returns the console's configs as server.properties lines. The console may make changes, as every local client of this cluster may.
func (f *devFlags) console() string {
	if f.noConsole {
		return ""
	}
	return fmt.Sprintf("kvorum.metrics.listener=%s:%d\nkvorum.console.enable=true\nkvorum.console.changes.enable=true\nkvorum.console.cluster.name=dev\n",
		loopback, f.consolePort)
}
