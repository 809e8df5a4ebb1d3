package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
	"kvorum/security/authority"
)

// secureCluster is a new cluster whose nodes let in nobody whom they do not know.
type secureCluster struct {
	id    string
	nodes []secureNode
	ca    string // PEM
}

// secureNode is a node for which `kvorum tls issue` has made a directory.
type secureNode struct {
	dir        string
	id         kafka.NodeID
	host       string // by which others connect
	controller bool
	firstPort  uint16
}

// The ports of a node, from its first one on. Those of the next node on the same host are ten
// higher.
const (
	insidePort uint16 = iota
	clientsPort
	controllerPort
	raftPort
)

// firstUser may do everything, and makes the others.
const firstUser = "admin"

func (n *secureNode) at(port uint16) config.Endpoint {
	return config.Endpoint{Host: n.host, Port: n.firstPort + port}
}

// listen is where it listens: on its address, or for a name, which may stand for another one
// inside of the machine, on all.
func (n *secureNode) listen(port uint16) config.Endpoint {
	e := n.at(port)
	if !isAddress(n.host) {
		e.Host = ""
	}
	return e
}

// runSecure prepares the nodes of --secure: their server.properties, their log directories, and
// the first user.
func (f *formatFlags) runSecure(cmd *cobra.Command, out *output) error {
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
	files := []tlsFile{{File: filepath.Join(filepath.Dir(c.nodes[0].dir), firstUser+".properties"), GoesTo: "who administers the cluster",
		content: []byte(c.login(password)), mode: secretFile}}
	var formats []*admin.Format
	for _, n := range c.nodes {
		files = append(files, tlsFile{File: filepath.Join(n.dir, "server.properties"), GoesTo: n.goesTo(), content: []byte(c.properties(&n)), mode: openFile})
		format := c.format(&n, bootstrap)
		if _, err := format.Plan(); err != nil {
			return err
		}
		formats = append(formats, format)
	}
	if f.dryRun {
		for _, file := range files[1:] {
			fmt.Fprintf(cmd.OutOrStdout(), "# %s\n%s\n", file.File, file.content)
		}
		return nil
	}
	if err := writeAll(files); err != nil {
		return err
	}
	for _, format := range formats {
		if _, err := format.Run(); err != nil {
			return err
		}
	}
	return c.show(cmd, out, files)
}

// show says what was made, and what is to be done with it.
func (c *secureCluster) show(cmd *cobra.Command, out *output, files []tlsFile) error {
	rows := [][]string{{"FILE", "GOES TO"}}
	for _, file := range files {
		rows = append(rows, []string{file.File, file.GoesTo})
	}
	if err := out.print(cmd, files, rows); err != nil || !out.table() {
		return err
	}
	fmt.Fprintf(cmd.OutOrStdout(), "\nCopy each directory to its machine, and run there, in it:\n  kvorum server --config server.properties\n"+
		"Then, from here:\n  kvorum cluster health -b %s --command-config %s\n", c.list(clientsPort, false, false), files[0].File)
	return nil
}

func (n *secureNode) goesTo() string { return fmt.Sprintf("node %d, %s", n.id, n.host) }

// readSecure reads who the nodes are from their certificates.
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
				return nil, usageError(fmt.Sprintf("--secure: %s and %s are both node %d", other.dir, dir, n.id))
			}
			if other.host == n.host {
				n.firstPort = other.firstPort + 10
			}
		}
		c.nodes = append(c.nodes, n)
	}
	if !slices.ContainsFunc(c.nodes, func(n secureNode) bool { return n.controller }) {
		return nil, usageError("--secure: none of these nodes is a controller; `kvorum tls issue --node` makes the certificates of one")
	}
	ca, err := os.ReadFile(filepath.Join(c.nodes[0].dir, listenersAuthority+".pem"))
	c.ca = string(ca)
	return c, err
}

func readSecureNode(dir string) (n secureNode, err error) {
	file := filepath.Join(dir, listenerPair.file)
	content, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return n, fmt.Errorf("--secure: %w: `kvorum tls issue` makes the directories of nodes", err)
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
		return n, fmt.Errorf("%s is no certificate of a node that `kvorum tls issue` has made", file)
	}
	_, err = os.Stat(filepath.Join(dir, raftPair.file))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return n, err
	}
	return secureNode{dir: dir, id: kafka.NodeID(id), host: hosts[0], controller: err == nil}, nil
}

// format is the formatting of a node's log directory, which goes to its machine with the rest.
func (c *secureCluster) format(n *secureNode, bootstrap []record.Message) *admin.Format {
	data := filepath.Join(n.dir, "data")
	format := &admin.Format{ClusterID: c.id, NodeID: n.id, LogDirs: []string{data}, MetadataLogDir: data, Controller: n.controller}
	if !n.controller {
		return format
	}
	format.Bootstrap = bootstrap
	for _, v := range c.nodes {
		if at := v.at(controllerPort); v.controller {
			format.Voters = append(format.Voters, nodedir.Voter{
				ID: v.id, DirectoryID: nodedir.AgreedDirectoryID(c.id, v.id), Host: at.Host, Port: at.Port, Listener: "CONTROLLER",
			})
		}
	}
	return format
}

// list names a port of all nodes, or of all controllers, with their ids or without.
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

// properties is a node's server.properties.
func (c *secureCluster) properties(n *secureNode) string {
	roles, listeners := "broker", []string{"CLIENTS", "INSIDE"}
	ports := map[string]uint16{"CLIENTS": clientsPort, "INSIDE": insidePort, "CONTROLLER": controllerPort}
	if n.controller {
		roles, listeners = "broker,controller", append(listeners, "CONTROLLER")
	}
	var bound, advertised []string
	for _, l := range listeners {
		bound, advertised = append(bound, l+"://"+n.listen(ports[l]).String()), append(advertised, l+"://"+n.at(ports[l]).String())
	}
	var text strings.Builder
	fmt.Fprintf(&text, secureProperties, n.id, roles, n.id, strings.Join(bound, ","), strings.Join(advertised, ","),
		c.list(controllerPort, true, false), nodesUser, firstUser, nodesUser)
	if n.controller {
		fmt.Fprintf(&text, secureRaft, n.listen(raftPort), c.list(raftPort, true, true))
	}
	if len(c.nodes) < 3 {
		text.WriteString(fewNodes)
	} else {
		text.WriteString(replicationDefaults)
	}
	return text.String()
}

const secureProperties = `# Node %d of a closed cluster, as kvorum storage format --secure has made it. Paths are seen from where it is started.
process.roles=%s
node.id=%d
listeners=%s
advertised.listeners=%s
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=%s
inter.broker.listener.name=INSIDE
log.dirs=./data

# Clients log in with a password. Nodes know each other by their certificates, which are read again when they have changed.
listener.security.protocol.map=CLIENTS:SASL_SSL,INSIDE:SSL,CONTROLLER:SSL
sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512
ssl.keystore.location=listener.pem
ssl.truststore.location=ca.pem
listener.name.inside.ssl.client.auth=required
listener.name.controller.ssl.client.auth=required

# Certificates of nodes are one user, and each other one is the user whose name it has.
ssl.principal.mapping.rules=RULE:^CN=node-[0-9]+$/%s/,RULE:^CN=([^,]+)$/$1/,DEFAULT

# These two may do everything, and others what ACLs allow.
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:%s;User:%s
`

const secureRaft = `
# Controllers among themselves, by certificates of an authority that signs nothing else.
kvorum.raft.listener=%s
kvorum.raft.voters=%s
kvorum.raft.tls.certificate.file=raft.pem
kvorum.raft.tls.key.file=raft.pem
kvorum.raft.tls.ca.file=raft-ca.pem
`

// replicationDefaults goes into the file of every node. Brokers use the replication factor for auto-created topics. The active
// controller uses it for CreateTopics, and stores min.insync.replicas as a cluster-level config when the cluster first starts.
const replicationDefaults = `
# New topics have three replicas, and a write with acks=all needs two of them in sync. After the first start,
# change the minimum with: kvorum cluster config set min.insync.replicas=N
default.replication.factor=3
min.insync.replicas=2
`

const fewNodes = `
# With less than three brokers Kafka's own topics have one replica.
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
`

// login is how the first user gets in, as a client's properties.
func (c *secureCluster) login(password string) string {
	return fmt.Sprintf(`# How the first user logs in, for --command-config of kvorum's commands and of Apache's. Nobody else should read it.
security.protocol=SASL_SSL
sasl.mechanism=%s
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="%s" password="%s";
ssl.truststore.type=PEM
ssl.truststore.certificates=%s
`, config.ScramSHA512, firstUser, password, strings.ReplaceAll(strings.TrimSpace(c.ca), "\n", "\\n\\\n"))
}
