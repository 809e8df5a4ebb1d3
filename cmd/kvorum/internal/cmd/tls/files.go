package tls

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/bounded/readall"
	"kvorum/security/authority"
)

// File is a file that the tls commands create.
type File struct {
	File string `json:"file"`
	// GoesTo describes the node or client that needs the file, and Setting is the config that refers to it.
	GoesTo  string    `json:"goes_to"`
	Setting string    `json:"setting,omitempty"`
	Ends    time.Time `json:"ends,omitzero"`
	// Content can be a private key, so it is never printed.
	Content []byte `json:"-"`
	mode    fs.FileMode
}

// SecretFile returns a File that only its owner may read.
func SecretFile(path, goesTo, content string) File {
	return File{File: path, GoesTo: goesTo, Content: []byte(content), mode: secretMode}
}

// The files in a node's directory that contain a certificate and its private key.
const (
	ListenerFile = "listener.pem"
	RaftFile     = "raft.pem"
)

const (
	secretMode fs.FileMode = 0o600
	publicMode fs.FileMode = 0o644
)

// pairKind describes a kind of file that holds the private key and certificate of a node or client.
type pairKind struct {
	file, keyConfig string // the file name, and the configs that refer to it
	authority       string // the signing CA
	trustedBy       string // the config that refers to the CA certificate
}

var (
	listenerPair = pairKind{ListenerFile, "ssl.keystore.location", ListenerCA, "ssl.truststore.location"}
	clientPair   = pairKind{"client.pem", "ssl.keystore.location", ListenerCA, "ssl.truststore.location"}
	raftPair     = pairKind{RaftFile, "kvorum.raft.tls.certificate.file, .key.file", raftCA, "kvorum.raft.tls.ca.file"}
)

// fileOf returns a pair in the layout of a Kafka PEM keystore: the key, followed by the certificate.
func (k pairKind) fileOf(pair *authority.Pair, dir, destination string) (File, error) {
	key, err := pair.KeyPEM()
	return File{
		File: filepath.Join(dir, k.file), GoesTo: destination, Setting: k.keyConfig,
		Ends: pair.Certificate.NotAfter, Content: append(key, pair.CertificatePEM()...), mode: secretMode,
	}, err
}

// write writes the files and prints what each one is for.
func (f *tlsFlags) write(cmd *cobra.Command, files []File) error {
	write := WriteAll
	if f.dryRun {
		write = checkAbsent
	}
	err := write(files)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w: renew the certificate with `kvorum tls renew`, or choose another directory with --dir", err)
	}
	if err != nil {
		return err
	}
	return f.show(cmd, files)
}

// checkAbsent returns the error that WriteAll would return for a file that exists or is listed twice, or for a directory that cannot be searched.
func checkAbsent(files []File) error {
	listed := map[string]bool{}
	for _, file := range files {
		switch _, err := os.Lstat(file.File); {
		case err == nil || listed[file.File]:
			return fmt.Errorf("%s: %w", file.File, fs.ErrExist)
		case !errors.Is(err, fs.ErrNotExist):
			return err
		}
		listed[file.File] = true
	}
	return nil
}

// WriteAll creates all the files or none of them. It never overwrites an existing file.
func WriteAll(files []File) error {
	for i, file := range files {
		err := os.MkdirAll(filepath.Dir(file.File), 0o700)
		if err == nil {
			err = writeNew(file)
		}
		if err == nil {
			continue
		}
		for _, created := range files[:i] {
			_ = os.Remove(created.File) // this call has just created it
		}
		return err
	}
	return nil
}

// writeNew creates a file that must not exist yet.
func writeNew(file File) error {
	to, err := os.OpenFile(file.File, os.O_CREATE|os.O_EXCL|os.O_WRONLY, file.mode)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w and was not overwritten", err)
	}
	if err != nil {
		return err
	}
	_, err = to.Write(file.Content)
	if err = errors.Join(err, to.Close()); err != nil {
		_ = os.Remove(file.File) // a partial file would block the next attempt
	}
	return err
}

func (f *tlsFlags) show(cmd *cobra.Command, files []File) error {
	rows := [][]string{{"FILE", "COPY TO", "CONFIG", "VALID UNTIL"}}
	for _, file := range files {
		rows = append(rows, []string{file.File, file.GoesTo, output.OrDash(file.Setting), file.Ends.Format(time.DateOnly)})
	}
	if f.dryRun {
		output.Fprintln(cmd.ErrOrStderr(), "dry run: no files were written")
	}
	return f.out.Print(cmd, files, rows)
}

// readAuthority reads a CA that `kvorum tls init` created, or that the operator put in its place.
func readAuthority(dir, name string) (*authority.Pair, error) {
	path := filepath.Join(dir, authoritiesDir, name)
	certificate, err := readall.File(path + ".pem")
	var key []byte
	if err == nil {
		key, err = readall.File(path + ".key")
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: create the CAs with `kvorum tls init`, or specify their directory with --dir", err)
	}
	if err != nil {
		return nil, err
	}
	a, err := authority.Read(key, certificate)
	if err != nil {
		return nil, fmt.Errorf("%s.key and .pem: %w", path, err)
	}
	return a, nil
}
