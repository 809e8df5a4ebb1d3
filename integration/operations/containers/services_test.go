//go:build processes

package containers

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"go.yaml.in/yaml/v3"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/process"
)

// composeFixture is the subset of a Compose file that this package supports.
type composeFixture struct {
	Services map[string]composeService `yaml:"services"`
	// Outcome is the x-kvorum extension. It maps each service to its expected result: "serves", or part of an error message.
	Outcome map[string]string `yaml:"x-kvorum"`
}

// composeService is the subset of a service definition that this package supports.
type composeService struct {
	Command     []string           `yaml:"command"`
	Ports       []string           `yaml:"ports"`
	Environment serviceEnvironment `yaml:"environment"`
}

// serviceEnvironment holds a service's environment variables, given as a map or as a list of NAME=VALUE.
type serviceEnvironment map[string]string

// UnmarshalYAML decodes either form.
func (e *serviceEnvironment) UnmarshalYAML(node *yaml.Node) error {
	if node.Kind != yaml.SequenceNode {
		return node.Decode((*map[string]string)(e))
	}
	var list []string
	if err := node.Decode(&list); err != nil {
		return err
	}
	*e = make(serviceEnvironment, len(list))
	for _, variable := range list {
		name, value, _ := strings.Cut(variable, "=")
		(*e)[name] = value
	}
	return nil
}

// readFixture parses a Compose file.
func readFixture(t testing.TB, path string) *composeFixture {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var f composeFixture
	if err := yaml.Unmarshal(text, &f); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return &f
}

// networks counts the networks that this process has created.
var networks atomic.Uint32

// serviceNetwork holds the loopback addresses of the services of one Compose file.
type serviceNetwork struct {
	t         testing.TB
	addresses map[string]string
	ports     map[string]string // maps each port in the file to the local port used on all addresses
	root      string
}

// connectServices gives each host its own loopback address, so that all hosts can use the same ports, and a directory that stands in for its root file
// system.
func connectServices(t testing.TB, hosts []string) *serviceNetwork {
	t.Helper()
	n := &serviceNetwork{t: t, addresses: make(map[string]string), ports: make(map[string]string), root: t.TempDir()}
	id := uint32(os.Getpid())*8 + networks.Add(1)
	for i, host := range slices.Sorted(slices.Values(hosts)) {
		n.addresses[host] = fmt.Sprintf("127.%d.%d.%d", 16+id>>8%200, id%256, i+2)
	}
	return n
}

// Hosts returns the names of the file's services.
func (f *composeFixture) Hosts() []string { return slices.Collect(maps.Keys(f.Services)) }

// Address returns the local address for a host's port.
func (n *serviceNetwork) Address(host, port string) string {
	n.t.Helper()
	if n.ports[port] == "" {
		_, n.ports[port], _ = strings.Cut(loopback.Address(n.t), ":")
	}
	return n.addresses[host] + ":" + n.ports[port]
}

// Path returns the local path for a path inside a host's container.
func (n *serviceNetwork) Path(host, path string) string { return filepath.Join(n.root, host, path) }

// Start runs a service with only its own environment variables, as in a container.
func (n *serviceNetwork) Start(t testing.TB, host string, s composeService) *process.Process {
	t.Helper()
	log := n.Path(host, "log")
	if err := os.MkdirAll(filepath.Dir(log), 0o755); err != nil {
		t.Fatal(err)
	}
	command := s.Command
	if len(command) == 0 {
		command = []string{"server"}
	}
	environment := []string{"-i"}
	for name, value := range s.Environment {
		environment = append(environment, name+"="+n.localize(host, s, value))
	}
	return process.Start(t, process.Spec{
		Name: host, Path: "/usr/bin/env", Args: slices.Concat(environment, []string{cluster.Binary(t)}, command), Log: log,
	})
}

// address matches host:port in the value of an environment variable.
var address = regexp.MustCompile(`([A-Za-z0-9.-]*):([0-9]+)\b`)

// localize rewrites the service addresses, published ports and paths in an environment variable's value to their local equivalents.
func (n *serviceNetwork) localize(host string, s composeService, value string) string {
	if strings.HasPrefix(value, "/") {
		return n.Path(host, value)
	}
	return address.ReplaceAllStringFunc(value, func(found string) string {
		name, port, _ := strings.Cut(found, ":")
		switch {
		case n.addresses[name] != "":
			return n.Address(name, port)
		case name == "localhost":
			for _, forwarded := range s.Ports {
				if inside, ok := strings.CutPrefix(forwarded, port+":"); ok {
					port = inside
				}
			}
			return n.Address(host, port)
		case name == "" || name == "0.0.0.0":
			return n.Address(host, port)
		}
		return found
	})
}
