package tls

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/exit"
)

// issueFlags holds the flags of `kvorum tls issue`.
type issueFlags struct {
	tlsFlags
	nodes, brokers, clients []string
}

func issueCommand() *cobra.Command {
	var f issueFlags
	cmd := &cobra.Command{
		Use: "issue [--node ID@HOST,...] [--broker ID@HOST,...] [--client NAME,...]", Short: "Issue certificates for nodes and clients", Args: cobra.NoArgs,
		Long: "Issue certificates for nodes and clients. The command creates one directory for each, with its\n" +
			"private key, its certificates and the CA certificates that it trusts. Copy each directory to its\n" +
			"machine. Existing files are never overwritten.\n\n" +
			"HOST is the host name or IP address that clients and other nodes connect to. If a node has several,\n" +
			"list it once for each: 1@10.0.0.1,1@node1.example.\n\n" +
			"Use --node for controllers and combined nodes. Use --broker for broker-only nodes, which get no\n" +
			"certificate for the Raft port.",
		Example: "  kvorum tls issue --node 1@10.0.0.1,2@10.0.0.2,3@10.0.0.3\n" +
			"  kvorum tls issue --broker 4@broker4.example.com --client orders --days 90",
		RunE: func(cmd *cobra.Command, _ []string) error {
			files, err := f.files(time.Now())
			if err != nil {
				return err
			}
			return f.write(cmd, files)
		},
	}
	cmd.Flags().StringSliceVar(&f.nodes, "node", nil, "controllers or combined nodes, as ID@HOST,...")
	cmd.Flags().StringSliceVar(&f.brokers, "broker", nil, "broker-only nodes, as ID@HOST,...")
	cmd.Flags().StringSliceVar(&f.clients, "client", nil,
		"client names; the principal is User:NAME in a cluster set up with storage format --secure, and otherwise User:CN=NAME")
	f.add(cmd, 365)
	return cmd
}

// certSubject is a node or a client that gets certificates.
type certSubject struct {
	name, dir   string // the certificate's common name, and the output directory
	destination string
	hosts       []string // only for nodes
	pairs       []pairKind
}

// files returns all files to create for the nodes and clients.
func (f *issueFlags) files(now time.Time) ([]File, error) {
	certSubjects, err := f.certSubjects()
	if err != nil {
		return nil, err
	}
	life, err := f.life()
	if err != nil {
		return nil, err
	}
	var files []File
	for _, h := range certSubjects {
		for _, kind := range h.pairs {
			by, err := readAuthority(f.dir, kind.authority)
			if err != nil {
				return nil, err
			}
			pair, err := by.Issue(h.name, h.hosts, now, life)
			if err != nil {
				return nil, err
			}
			dir := filepath.Join(f.dir, h.dir)
			created, err := kind.fileOf(pair, dir, h.destination)
			if err != nil {
				return nil, err
			}
			files = append(files, created, File{
				File: filepath.Join(dir, kind.authority+".pem"), GoesTo: h.destination, Setting: kind.trustedBy,
				Ends: by.Certificate.NotAfter, Content: by.CertificatePEM(), mode: publicMode,
			})
		}
	}
	return files, nil
}

// certSubjects parses the nodes and clients from the flags.
func (f *issueFlags) certSubjects() (all []certSubject, err error) {
	if all, err = addNodes(all, "node", f.nodes, listenerPair, raftPair); err != nil {
		return nil, err
	}
	if all, err = addNodes(all, "broker", f.brokers, listenerPair); err != nil {
		return nil, err
	}
	for _, name := range f.clients {
		if !clientName.MatchString(name) || utf8.RuneCountInString(name) > maxClientName || nodeName.MatchString(name) {
			return nil, exit.UsageError(fmt.Sprintf("invalid --client %q: a name has up to 64 letters, digits and ._@- characters, starts with "+
				"a letter or a digit, and "+
				"must not be a node name such as node-1", name))
		}
		all = append(all, certSubject{name: name, dir: "client-" + name, destination: "client " + name, pairs: []pairKind{clientPair}})
	}
	if len(all) == 0 {
		return nil, exit.UsageError("nothing to issue: specify nodes with --node or --broker, or clients with --client")
	}
	return all, nil
}

// NodeUser is the principal name that the generated configuration maps all node certificates to.
const NodeUser = "kvorum-node"

// maxClientName is the maximum length of a certificate's common name. clientName does not enforce it, because a counted repetition would cost
// megabytes of memory and milliseconds at every start of the program.
const maxClientName = 64

// clientName matches names that are valid both in a certificate and as a directory name. nodeName matches the names that are reserved, so that a
// client cannot be mistaken for a node.
var (
	clientName = regexp.MustCompile(`^[\pL\d][\pL\d._@-]*$`)
	nodeName   = regexp.MustCompile(`^(node-\d+|` + NodeUser + `)$`)
)

// addNodes parses the ID@HOST entries of a flag. A node that is listed more than once has several hosts.
func addNodes(all []certSubject, flag string, entries []string, pairs ...pairKind) ([]certSubject, error) {
	first := len(all)
	for _, entry := range entries {
		id, host, _ := strings.Cut(entry, "@")
		n, err := strconv.ParseInt(id, 10, 32)
		if err != nil || n < 0 || !isHost(host) {
			return nil, exit.UsageError(fmt.Sprintf("invalid --%s %q: expected ID@HOST, with a node.id and a host name or IP address without a port", flag, entry))
		}
		name := fmt.Sprintf("node-%d", n)
		i := slices.IndexFunc(all, func(h certSubject) bool { return h.name == name })
		switch {
		case i < 0:
			all = append(all, certSubject{name: name, dir: name, destination: fmt.Sprintf("node %d, %s", n, host), hosts: []string{host}, pairs: pairs})
		case i < first:
			return nil, exit.UsageError(fmt.Sprintf("node %d is listed in both --node and --broker: use --broker only for nodes that are not controllers", n))
		default:
			all[i].hosts = append(all[i].hosts, host)
		}
	}
	return all, nil
}

// hostName matches a host name or a wildcard domain. It rejects a name whose last label is numeric, which is probably a mistyped IP address.
var hostName = regexp.MustCompile(`^(\*\.)?([A-Za-z0-9_-]+\.)*[A-Za-z0-9_-]*[A-Za-z_-][A-Za-z0-9_-]*$`)

func isHost(host string) bool { return IsIPAddress(host) || hostName.MatchString(host) }

// IsIPAddress reports whether host is an IP address that a certificate can contain.
func IsIPAddress(host string) bool {
	address, err := netip.ParseAddr(host)
	return err == nil && address.Zone() == ""
}
