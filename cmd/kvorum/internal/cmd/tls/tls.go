// Package tls implements `kvorum tls`, which creates CAs and issues and renews certificates.
package tls

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/security/authority"
)

// Command returns the `kvorum tls` command.
func Command() *cobra.Command {
	cmd := &cobra.Command{Use: "tls", Short: "Create CAs and TLS certificates for nodes and clients", Args: cobra.NoArgs, RunE: cli.NeedSubcommand}
	cmd.AddCommand(initCommand(), issueCommand(), renewCommand(), principalCommand())
	return cmd
}

// tlsFlags holds the flags that all commands that sign certificates share.
type tlsFlags struct {
	dir    string
	days   int
	dryRun bool
	out    output.Printer
}

func (f *tlsFlags) add(cmd *cobra.Command, days int) {
	cmd.Flags().StringVar(&f.dir, "dir", ".", "base directory that contains "+authoritiesDir+"/ and the node directories")
	cmd.Flags().IntVar(&f.days, "days", days, "validity period in days")
	cli.AddDryRun(cmd, &f.dryRun)
	f.out.Add(cmd)
}

// maxDays is 100 years. A larger value is almost certainly in the wrong unit.
const maxDays = 36500

func (f *tlsFlags) life() (time.Duration, error) {
	if f.days < 1 || f.days > maxDays {
		return 0, exit.UsageError(fmt.Sprintf("invalid --days %d: must be between 1 and %d", f.days, maxDays))
	}
	return time.Duration(f.days) * 24 * time.Hour, nil
}

// The names of the CAs. Each CA is stored as NAME.pem and NAME.key in authoritiesDir. Nodes and clients get a copy of NAME.pem.
const (
	authoritiesDir = "authorities"
	ListenerCA     = "ca"
	raftCA         = "raft-ca"
)

func initCommand() *cobra.Command {
	var f tlsFlags
	cmd := &cobra.Command{
		Use: "init", Short: "Create a CA for listeners and clients, and a CA for the Raft port", Args: cobra.NoArgs,
		Long: "Create two certificate authorities (CAs). One signs the certificates of listeners and clients. The\n" +
			"other signs only the certificates that controllers use to authenticate each other on the Raft port,\n" +
			"because a Raft certificate grants write access to the cluster metadata.\n\n" +
			"A CA's .key file is enough to issue such certificates. Do not store the keys on a cluster node.",
		Example: "  kvorum tls init\n  kvorum tls init --dir my-cluster --days 1825",
		RunE: func(cmd *cobra.Command, _ []string) error {
			files, err := f.authorities(time.Now())
			if err != nil {
				return err
			}
			return f.write(cmd, files)
		},
	}
	f.add(cmd, 3650)
	return cmd
}

// authorities creates both CAs.
func (f *tlsFlags) authorities(now time.Time) ([]File, error) {
	life, err := f.life()
	if err != nil {
		return nil, err
	}
	var files []File
	for _, a := range []struct{ name, signs, trustedBy string }{
		{ListenerCA, "listeners", "nodes and clients"}, {raftCA, "controllers", "controllers"},
	} {
		created, err := authority.New("kvorum "+a.signs+" "+now.Format(time.DateOnly), now, life)
		if err != nil {
			return nil, err
		}
		key, err := created.KeyPEM()
		if err != nil {
			return nil, err
		}
		path, ends := filepath.Join(f.dir, authoritiesDir, a.name), created.Certificate.NotAfter
		files = append(files,
			File{File: path + ".key", GoesTo: "do not copy (private key)", Ends: ends, Content: key, mode: secretMode},
			File{File: path + ".pem", GoesTo: a.trustedBy, Ends: ends, Content: created.CertificatePEM(), mode: publicMode})
	}
	return files, nil
}
