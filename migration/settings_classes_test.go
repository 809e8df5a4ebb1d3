package migration_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/migration/settings"
)

// notInherited lists the other configs that a controller reads, by the reason. An entry that ends in a dot is a prefix.
var notInherited = map[string][]string{
	"exists only in kvorum": {"kvorum."},
	"describes the node and its storage": {
		"process.roles", "node.id", "broker.id", "log.dir", "log.dirs", "metadata.", "controller.quorum.", "config.providers",
	},
	"applies to the controller's own connections, which clients do not use": {
		"listeners", "advertised.listeners", "controller.listener.names", "listener.security.protocol.map", "inter.broker.listener.name",
		"security.inter.broker.protocol", "ssl.", "sasl.", "zookeeper.", "max.connections", "max.connections.", "max.connection.creation.rate", "connections.",
		"connection.failed.authentication.delay.ms", "queued.max.request.bytes", "socket.request.max.bytes", "quota.window.",
	},
	"applies to brokers, and a controller only validates it": {"cordoned.log.dirs", "metric.reporters", "replication.quota.window."},
}

func classified(name string) bool {
	for _, entries := range notInherited {
		if slices.ContainsFunc(entries, func(e string) bool { return e == name || strings.HasSuffix(e, ".") && strings.HasPrefix(name, e) }) {
			return true
		}
	}
	return (settings.FromZooKeeper | settings.FromKRaft).Setting(name) != ""
}

// parseController parses the config of a controller with additional lines.
func parseController(lines ...string) (*config.Node, error) {
	properties, err := config.Parse("process.roles=controller\nnode.id=9\nlisteners=CONTROLLER://localhost:9093\ncontroller.listener.names=CONTROLLER\n" +
		"controller.quorum.bootstrap.servers=localhost:9093\n" + strings.Join(lines, "\n"))
	if err != nil {
		return nil, err
	}
	return config.ParseNode(properties)
}

// TestEveryControllerConfigIsClassified fails if a controller starts to read a config that a migration would drop silently. It finds such configs in the
// registry, in the parsed config of a controller, and in the controller's source code.
func TestEveryControllerConfigIsClassified(t *testing.T) {
	base, err := parseController()
	if err != nil {
		t.Fatal(err)
	}
	read := namesInSource(t, "../quorum", "../metadatalog/guardrail", "run")
	if read["min.insync.replicas"] == "" {
		t.Fatal("the search of the source code does not find min.insync.replicas")
	}
	for _, k := range config.Keys(config.ScopeNode) {
		if classified(k.Name) {
			continue
		}
		if k.Effect == config.OnController {
			read[k.Name] = "the registry"
		}
		v, _ := k.Parse(k.Default.Text)
		for _, other := range []any{v.Int + 1, v.Int - 1, !v.Bool} {
			if n, err := parseController(fmt.Sprint(k.Name, "=", other)); err == nil {
				if n.Static, n.WithoutEffect = base.Static, base.WithoutEffect; !reflect.DeepEqual(n, base) {
					read[k.Name] = "config.ParseNode"
				}
			}
		}
		if where := read[k.Name]; where != "" {
			t.Errorf("controllers read %s according to %s: add it to inheritedSettings, or to notInherited with the reason", k.Name, where)
		}
	}
}

// namesInSource maps the string literals that look like config names to a file that contains them.
func namesInSource(t *testing.T, dirs ...string) map[string]string {
	t.Helper()
	literal, found := regexp.MustCompile(`"([a-z0-9.]+)"`), map[string]string{}
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			text, err := os.ReadFile(path)
			for _, match := range literal.FindAllSubmatch(text, -1) {
				found[string(match[1])] = path
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return found
}
