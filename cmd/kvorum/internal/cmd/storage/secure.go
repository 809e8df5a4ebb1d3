package storage

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin/storage"
	"kvorum/cmd/kvorum/internal/cmd/tls"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
	"kvorum/internal/bounded/readall"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
	"kvorum/security/authority"
)

// secureCluster describes a new cluster whose nodes accept only authenticated connections.
type secureCluster struct {
	id    string
	nodes []secureNode
	ca    string // the CA certificate, in PEM
}

// secureNode is a node whose directory was created by `kvorum tls issue`.
type secureNode struct {
	dir        string
	id         kafka.NodeID
	host       string // the advertised host
	controller bool
	firstPort  uint16
}

// A node's ports, as offsets from its first port. The ports of the next node on the same host are ten higher.
const (
	interBrokerPort uint16 = iota
	clientsPort
	controllerPort
	raftPort
)

// firstUser is the initial super user, which creates the other users.
const firstUser = "admin"

func (n *secureNode) at(port uint16) config.Endpoint {
	return config.Endpoint{Host: n.host, Port: n.firstPort + port}
}

// listen returns the address to bind. A node with an IP address binds that address. A node with a host name binds all interfaces, because the name
// may resolve differently on the machine itself.
func (n *secureNode) listen(port uint16) config.Endpoint {
	e := n.at(port)
	if !tls.IsIPAddress(n.host) {
		e.Host = ""
	}
	return e
}

// runSecure implements --secure. It writes each node's server.properties, formats its log directory, and creates the first user.
func (f *formatFlags) runSecure(cmd *cobra.Command, out *output.Printer) error {
	c, err := f.readSecure()
	if err != nil {
		return err
	}
	password := rand.Text()
	for _, mechanism := range []string{config.ScramSHA256, config.ScramSHA512} {
		f.scram = append(f.scram, fmt.Sprintf("%s=[name=%s,password=%s]", mechanism, firstUser, password))
	}
	bootstrap, err := f.bootstrap(false)
	if err != nil {
		return err
	}
	files := []tls.File{tls.SecretFile(filepath.Join(filepath.Dir(c.nodes[0].dir), firstUser+".properties"), "the cluster administrator", c.login(password))}
	var formats []*storage.Format
	for _, n := range c.nodes {
		files = append(files, tls.SecretFile(filepath.Join(n.dir, "server.properties"), n.destination(), c.properties(&n)))
		format := c.format(&n, bootstrap)
		if _, err := format.Plan(); err != nil {
			return err
		}
		if err := c.check(cmd, &n, format.Voters); err != nil {
			return err
		}
		formats = append(formats, format)
	}
	if f.dryRun {
		for _, file := range files[1:] {
			output.Fprintf(cmd.OutOrStdout(), "# %s\n%s\n", file.File, output.Preformatted(file.Content))
		}
		return nil
	}
	if err := tls.WriteAll(files); err != nil {
		return err
	}
	for _, format := range formats {
		if _, err := format.Run(); err != nil {
			return err
		}
	}
	return c.show(cmd, out, files)
}

// check validates the generated configuration as if the node started in its directory.
func (c *secureCluster) check(cmd *cobra.Command, n *secureNode, voters []nodedir.Voter) error {
	properties, err := config.Parse(c.properties(n))
	if err != nil {
		return err
	}
	for i, p := range properties {
		if strings.HasSuffix(p.Value, ".pem") || p.Name == "log.dirs" {
			properties[i].Value = filepath.Join(n.dir, p.Value)
		}
	}
	cfg, err := config.LoadNode(properties, config.Sources{})
	if err != nil {
		return fmt.Errorf("--secure: the configuration for %s would be invalid: %w", n.dir, err)
	}
	return checkFirstStart(cmd, cfg, c.id, voters)
}

// show prints the generated files and the next steps.
func (c *secureCluster) show(cmd *cobra.Command, out *output.Printer, files []tls.File) error {
	rows := [][]string{{"FILE", "COPY TO"}}
	for _, file := range files {
		rows = append(rows, []string{file.File, file.GoesTo})
	}
	if err := out.Print(cmd, files, rows); err != nil || !out.IsTable() {
		return err
	}
	output.Fprintf(cmd.OutOrStdout(), "\nCopy each directory to its machine, and run this command in it:\n  kvorum server --config server.properties\n"+
		"Then check the cluster from here:\n  kvorum cluster health -b %s --command-config %s\n", c.list(clientsPort, false, false), files[0].File)
	return nil
}

func (n *secureNode) destination() string { return fmt.Sprintf("node %d, %s", n.id, n.host) }

// readSecure reads the nodes' IDs and hosts from their certificates.
func (f *formatFlags) readSecure() (*secureCluster, error) {
	c := &secureCluster{id: f.clusterID}
	if c.id == "" {
		id, err := kafka.RandomUUID(rand.Reader)
		if err != nil {
			return nil, err
		}
		c.id = id.String()
	}
	for _, dir := range f.secure {
		n, err := readSecureNode(dir)
		if err != nil {
			return nil, err
		}
		n.firstPort = f.firstPort
		for _, other := range c.nodes {
			if other.id == n.id {
				return nil, exit.UsageError(fmt.Sprintf("--secure: %s and %s are both node %d", other.dir, dir, n.id))
			}
			if other.host == n.host {
				n.firstPort = other.firstPort + 10
			}
		}
		if n.firstPort < max(f.firstPort, 1) || n.firstPort > math.MaxUint16-raftPort {
			return nil, exit.UsageError(fmt.Sprintf("invalid --first-port %d: the ports of node %d must be between 1 and 65535", f.firstPort, n.id))
		}
		c.nodes = append(c.nodes, n)
	}
	if !slices.ContainsFunc(c.nodes, func(n secureNode) bool { return n.controller }) {
		return nil, exit.UsageError("--secure: none of these nodes is a controller; create a controller's certificates with `kvorum tls issue --node`")
	}
	ca, err := readall.File(filepath.Join(c.nodes[0].dir, tls.ListenerCA+".pem"))
	c.ca = string(ca)
	return c, err
}

func readSecureNode(dir string) (n secureNode, err error) {
	file := filepath.Join(dir, tls.ListenerFile)
	content, err := readall.File(file)
	if errors.Is(err, fs.ErrNotExist) {
		return n, fmt.Errorf("--secure: %w: create the node directories with `kvorum tls issue`", err)
	}
	if err != nil {
		return n, err
	}
	pair, err := authority.Read(content, content)
	if err != nil {
		return n, fmt.Errorf("%s: %w", file, err)
	}
	certificate := pair.Certificate
	number, _ := strings.CutPrefix(certificate.Subject.CommonName, "node-")
	id, err := strconv.ParseInt(number, 10, 32)
	hosts := slices.DeleteFunc(slices.Clone(certificate.DNSNames), func(name string) bool { return strings.HasPrefix(name, "*") })
	for _, address := range certificate.IPAddresses {
		hosts = append(hosts, address.String())
	}
	if err != nil || len(hosts) == 0 {
		return n, fmt.Errorf("%s is not a node certificate created by `kvorum tls issue`", file)
	}
	_, err = os.Stat(filepath.Join(dir, tls.RaftFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return n, err
	}
	return secureNode{dir: dir, id: kafka.NodeID(id), host: hosts[0], controller: err == nil}, nil
}

// format returns the format operation for a node's log directory, which is copied to the node's machine with the other files.
func (c *secureCluster) format(n *secureNode, bootstrap []record.Message) *storage.Format {
	data := filepath.Join(n.dir, "data")
	format := &storage.Format{ClusterID: c.id, NodeID: n.id, LogDirs: []string{data}, MetadataLogDir: data, Controller: n.controller}
	if !n.controller {
		return format
	}
	format.Bootstrap = bootstrap
	for _, v := range c.nodes {
		if at := v.at(controllerPort); v.controller {
			format.Voters = append(format.Voters, nodedir.Voter{
				ID: v.id, DirectoryID: nodedir.DerivedDirectoryID(c.id, v.id), Host: at.Host, Port: at.Port, Listener: "CONTROLLER",
			})
		}
	}
	return format
}

// list returns the comma-separated addresses of one port on all nodes, or only on the controllers, optionally prefixed with node IDs.
func (c *secureCluster) list(port uint16, controllers, ids bool) string {
	var all []string
	for _, n := range c.nodes {
		switch {
		case controllers && !n.controller:
		case ids:
			all = append(all, config.Voter{ID: n.id, Endpoint: n.at(port)}.String())
		default:
			all = append(all, n.at(port).String())
		}
	}
	return strings.Join(all, ",")
}

// properties returns the content of a node's server.properties.
func (c *secureCluster) properties(n *secureNode) string {
	roles, listeners := "broker", []string{"CLIENTS", "INSIDE"}
	ports := map[string]uint16{"CLIENTS": clientsPort, "INSIDE": interBrokerPort, "CONTROLLER": controllerPort}
	if n.controller {
		roles, listeners = "broker,controller", append(listeners, "CONTROLLER")
	}
	var bound, advertised []string
	for _, l := range listeners {
		bound, advertised = append(bound, l+"://"+n.listen(ports[l]).String()), append(advertised, l+"://"+n.at(ports[l]).String())
	}
	var text strings.Builder
	output.Fprintf(&text, secureProperties, n.id, roles, n.id, strings.Join(bound, ","), strings.Join(advertised, ","),
		c.list(controllerPort, true, false), tls.NodeUser, firstUser, tls.NodeUser)
	if n.controller {
		output.Fprintf(&text, secureRaft, n.listen(raftPort), c.list(raftPort, true, true))
	}
	if len(c.nodes) >= 3 {
		text.WriteString(replicationDefaults)
	}
	return text.String()
}

const secureProperties = `# Node %d of a secured cluster, generated by kvorum storage format --secure. Paths are relative to the working directory.
process.roles=%s
node.id=%d
listeners=%s
advertised.listeners=%s
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=%s
inter.broker.listener.name=INSIDE
log.dirs=./data

# Clients authenticate with SASL/SCRAM, and nodes with mutual TLS. Certificates are reloaded when their files change.
listener.security.protocol.map=CLIENTS:SASL_SSL,INSIDE:SSL,CONTROLLER:SSL
sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512
ssl.keystore.location=listener.pem
ssl.truststore.location=ca.pem
listener.name.inside.ssl.client.auth=required
listener.name.controller.ssl.client.auth=required

# All node certificates map to one principal. Any other certificate maps to its common name (CN).
ssl.principal.mapping.rules=RULE:^CN=node-[0-9]+$/%s/,RULE:^CN=([^,]+)$/$1/,DEFAULT

# The two super users can perform any operation. All other principals need ACLs.
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:%s;User:%s
`

const secureRaft = `
# Raft replication between controllers, with mutual TLS and a dedicated CA. Only controllers connect to this port.
kvorum.raft.listener=%s
kvorum.raft.voters=%s
kvorum.raft.tls.certificate.file=raft.pem
kvorum.raft.tls.key.file=raft.pem
kvorum.raft.tls.ca.file=raft-ca.pem
`

// replicationDefaults goes into the file of every node. Brokers use the replication factor for auto-created topics. The active
// controller uses it for CreateTopics, and stores min.insync.replicas as a cluster-level config when the cluster first starts.
// Unlike the defaults, these values keep a topic from starting with fewer replicas while the brokers start for the first time.
const replicationDefaults = `
# New topics have replication factor 3, and acks=all writes need two in-sync replicas. After the first start,
# change the minimum with: kvorum cluster config set min.insync.replicas=N
default.replication.factor=3
min.insync.replicas=2
`

// login returns the client properties with which the first user authenticates.
func (c *secureCluster) login(password string) string {
	return fmt.Sprintf(`# Credentials of the first user, for --command-config in kvorum and the Apache Kafka tools. Keep this file secret.
security.protocol=SASL_SSL
sasl.mechanism=%s
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="%s" password="%s";
ssl.truststore.type=PEM
ssl.truststore.certificates=%s
`, config.ScramSHA512, firstUser, password, strings.ReplaceAll(strings.TrimSpace(c.ca), "\n", "\\n\\\n"))
}
