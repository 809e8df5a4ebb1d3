package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"kvorum/security/authority"
)

// tlsFile is a file that the tls commands create.
type tlsFile struct {
	File string `json:"file"`
	// GoesTo describes the node or client that needs the file, and Setting is the config that refers to it.
	GoesTo  string    `json:"goes_to"`
	Setting string    `json:"setting,omitempty"`
	Ends    time.Time `json:"ends,omitzero"`
	content []byte
	mode    fs.FileMode
}

const (
	secretFile fs.FileMode = 0o600
	publicFile fs.FileMode = 0o644
)

// pairKind describes a kind of file that holds the private key and certificate of a node or client.
type pairKind struct {
	file, keyConfig string // the file name, and the configs that refer to it
	authority       string // the signing CA
	trustedBy       string // the config that refers to the CA certificate
}

var (
	listenerPair = pairKind{"listener.pem", "ssl.keystore.location", listenersAuthority, "ssl.truststore.location"}
	clientPair   = pairKind{"client.pem", "ssl.keystore.location", listenersAuthority, "ssl.truststore.location"}
	raftPair     = pairKind{"raft.pem", "kvorum.raft.tls.certificate.file, .key.file", raftAuthority, "kvorum.raft.tls.ca.file"}
)

// fileOf returns a pair in the layout of a Kafka PEM keystore: the key, followed by the certificate.
func (k pairKind) fileOf(pair *authority.Pair, dir, destination string) (tlsFile, error) {
	key, err := pair.KeyPEM()
	return tlsFile{
		File: filepath.Join(dir, k.file), GoesTo: destination, Setting: k.keyConfig,
		Ends: pair.Certificate.NotAfter, content: append(key, pair.CertificatePEM()...), mode: secretFile,
	}, err
}

// write writes the files and prints what each one is for.
func (f *tlsFlags) write(cmd *cobra.Command, files []tlsFile) error {
	err := writeAll(files)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w: renew the certificate with `kvorum tls renew`, or choose another directory with --dir", err)
	}
	if err != nil {
		return err
	}
	return f.show(cmd, files)
}

// writeAll creates all the files or none of them. It never overwrites an existing file.
func writeAll(files []tlsFile) error {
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
func writeNew(file tlsFile) error {
	to, err := os.OpenFile(file.File, os.O_CREATE|os.O_EXCL|os.O_WRONLY, file.mode)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w and was not overwritten", err)
	}
	if err != nil {
		return err
	}
	_, err = to.Write(file.content)
	if err = errors.Join(err, to.Close()); err != nil {
		_ = os.Remove(file.File) // a partial file would block the next attempt
	}
	return err
}

func (f *tlsFlags) show(cmd *cobra.Command, files []tlsFile) error {
	rows := [][]string{{"FILE", "COPY TO", "CONFIG", "VALID UNTIL"}}
	for _, file := range files {
		rows = append(rows, []string{file.File, file.GoesTo, orDash(file.Setting), file.Ends.Format(time.DateOnly)})
	}
	return f.out.print(cmd, files, rows)
}

// readAuthority reads a CA that `kvorum tls init` created, or that the operator put in its place.
func readAuthority(dir, name string) (*authority.Pair, error) {
	path := filepath.Join(dir, authoritiesDir, name)
	certificate, err := os.ReadFile(path + ".pem")
	var key []byte
	if err == nil {
		key, err = os.ReadFile(path + ".key")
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
