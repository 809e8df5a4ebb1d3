package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/clock"
)

const (
	caPollInterval = 5 * time.Second
	// reloadDelay is how long the nodes must be ready for a step before it happens. A handshake shows only what one listener has loaded. The node's other
	// listeners and its outgoing connections reload the same files separately, every 10 seconds.
	reloadDelay = 20 * time.Second
	// handshakeTimeout limits the connection to one port of a node, and then the handshake.
	handshakeTimeout = 5 * time.Second
	maxHandshakes    = 32
)

func watchCACommand() *cobra.Command {
	var dir, domain, ca, raftCA string
	cmd := &cobra.Command{
		Use: "watch-ca", Short: "Rotate the certificates of a running pod when its CA changes", Args: cobra.NoArgs,
		Long: "Keep the certificates that `kvorum kubernetes configure` wrote in line with the CA directories,\n" +
			"until the command is stopped. After a CA changes, the command takes three steps:\n\n" +
			"1. It adds the new CA to the pod's truststore.\n" +
			"2. When all running nodes accept the new CA, it replaces the pod's certificate.\n" +
			"3. When no running node has a certificate from the old CA, it removes that CA.\n\n" +
			"The node reloads the files without a restart. An invalid or expired CA is reported and not used.",
		Example: "  kvorum kubernetes watch-ca --domain kvorum-nodes.kafka.svc --dir /mnt/shared/config --ca /mnt/ca/node",
		RunE: func(cmd *cobra.Command, _ []string) error {
			watchers := slices.DeleteFunc([]*caWatcher{
				{stores: listenerStores, secret: ca, dir: dir, domain: domain, log: cmd.ErrOrStderr()},
				{stores: raftStores, secret: raftCA, dir: dir, domain: domain, log: cmd.ErrOrStderr()},
			}, func(w *caWatcher) bool { return w.secret == "" })
			for ctx := cmd.Context(); ctx.Err() == nil; clock.Sleep(ctx, caPollInterval) {
				for _, w := range watchers {
					w.poll(ctx, time.Now())
				}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&dir, "dir", "", "directory with the pod's files")
	cmd.Flags().StringVar(&domain, "domain", "", "DNS name of the StatefulSet's headless service")
	cmd.Flags().StringVar(&ca, "ca", "", "`DIR` with the CA of the listeners")
	cmd.Flags().StringVar(&raftCA, "raft-ca", "", "`DIR` with the CA of the Raft port")
	cli.Must(cmd.MarkFlagRequired("dir"))
	cli.Must(cmd.MarkFlagRequired("domain"))
	cmd.MarkFlagsOneRequired("ca", "raft-ca")
	return cli.Declare(cli.Serves, cmd)
}

// caWatcher rotates the stores that a pod derives from one CA.
type caWatcher struct {
	stores              podStores
	secret, dir, domain string
	log                 io.Writer

	// readyFor identifies the step for which the nodes have been ready in every poll since readySince. It is empty otherwise.
	readyFor   string
	readySince time.Time
	logged     string
}

// poll takes the next step if it is safe, and logs each new status.
func (w *caWatcher) poll(ctx context.Context, now time.Time) {
	status, err := w.advance(ctx, now)
	if err != nil {
		w.readyFor, status = "", err.Error()
	}
	if status != w.logged && ctx.Err() == nil {
		w.logged = status
		output.Fprintf(w.log, "%s CA: %s\n", w.stores.name, status)
	}
}

func (w *caWatcher) advance(ctx context.Context, now time.Time) (status string, err error) {
	var s rotationState
	if s.own, s.trusted, err = w.stores.read(w.dir); errors.Is(err, errNoStores) {
		return "not used by this node", nil
	} else if err != nil {
		return "", fmt.Errorf("cannot read the pod's certificates: %w", err)
	}
	var keystore []byte
	if s.secret, err = readCASecret(w.secret); err == nil {
		keystore, err = s.secret.issue(hostsOf(s.own), now)
	}
	if err != nil {
		return "", fmt.Errorf("the Secret is unusable, so the node keeps its certificates and a new pod cannot start; correct the Secret: %w", err)
	}
	step := s.next()
	if step == rotationDone {
		w.readyFor = ""
		return "up to date", nil
	}
	// A certificate that expires before the wait could end has no connections left to protect.
	if step == removeOldCAs || step == replaceCertificate && now.Add(reloadDelay).Before(s.own.NotAfter) {
		peers, err := w.probe(ctx, keystore)
		if err == nil {
			err = s.blocker(step, peers, now)
		}
		if err != nil {
			return "", fmt.Errorf("waiting: %w", err)
		}
		if id := fmt.Sprint(step, s.secret.signer.Certificate.Raw, encodeCertificates(s.secret.trusted)); id != w.readyFor {
			w.readyFor, w.readySince = id, now
		}
		if now.Sub(w.readySince) < reloadDelay {
			return "waiting for the nodes to reload their certificates", nil
		}
	}
	w.readyFor = ""
	return w.take(step, s, keystore)
}

// take writes the file that a step changes.
func (w *caWatcher) take(step rotationStep, s rotationState, keystore []byte) (status string, err error) {
	truststore := filepath.Join(w.dir, w.stores.truststore)
	switch step {
	case trustNewCAs:
		return "added the new CA to the truststore", replaceFile(truststore, encodeCertificates(slices.Concat(s.trusted, without(s.secret.trusted, s.trusted))))
	case replaceCertificate:
		return "replaced the node's certificate", replaceFile(filepath.Join(w.dir, w.stores.keystore), keystore)
	default:
		return "removed the old CA from the truststore", replaceFile(truststore, encodeCertificates(s.secret.trusted))
	}
}

func hostsOf(c *x509.Certificate) []string {
	hosts := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// probe presents a keystore to every node, including this pod's node, and omits the ports that present no certificate. Such a port must not stop the
// rotation: a restarted broker cannot join until the rotation ends, and until it has joined, its listeners accept connections without responding. A node
// that is down or unreachable takes the same steps by itself when its kubelet has the new Secret.
func (w *caWatcher) probe(ctx context.Context, keystore []byte) ([]peerPort, error) {
	pair, err := tls.X509KeyPair(keystore, keystore)
	if err != nil {
		return nil, err
	}
	hosts, err := net.DefaultResolver.LookupHost(ctx, w.domain)
	if err != nil {
		return nil, fmt.Errorf("find the nodes: %w", err)
	}
	slices.Sort(hosts)
	peers := make([]peerPort, len(hosts)*len(w.stores.ports))
	var group errgroup.Group
	group.SetLimit(maxHandshakes)
	for i := range peers {
		address := net.JoinHostPort(hosts[i/len(w.stores.ports)], strconv.Itoa(int(w.stores.ports[i%len(w.stores.ports)])))
		group.Go(func() error {
			if conn, err := (&net.Dialer{Timeout: handshakeTimeout}).DialContext(ctx, "tcp", address); err == nil {
				peers[i] = handshake(conn, &pair)
			}
			return ctx.Err()
		})
	}
	err = group.Wait()
	return slices.DeleteFunc(peers, func(p peerPort) bool { return p.presented == nil }), err
}

// handshake presents a certificate on a connection, and closes the connection.
func handshake(raw net.Conn, pair *tls.Certificate) peerPort {
	defer raw.Close()
	p := peerPort{address: raw.RemoteAddr().String()}
	conn := tls.Client(raw, &tls.Config{
		InsecureSkipVerify: true, // The connection carries no data, and rotationState.blocker verifies the certificate.
		VerifyConnection: func(state tls.ConnectionState) error {
			p.presented = state.PeerCertificates[0]
			return nil
		},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair, nil },
	})
	_ = raw.SetDeadline(time.Now().Add(handshakeTimeout)) // This fails only on a closed socket, and then so does the handshake.
	if p.rejection = conn.Handshake(); p.rejection == nil {
		// In TLS 1.3, the node verifies the certificate after the client's handshake has ended. It then sends an alert, or waits for a request and closes the
		// connection normally when there is none.
		p.rejection = conn.CloseWrite()
	}
	if p.rejection == nil {
		_, p.rejection = io.CopyN(io.Discard, conn, 1)
	}
	if errors.Is(p.rejection, io.EOF) && conn.ConnectionState().HandshakeComplete {
		p.rejection = nil
	}
	return p
}
