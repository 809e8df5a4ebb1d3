package object

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"kvorum/config"
	"kvorum/internal/textfile"
	"kvorum/protocol/batch"
)

// Options determines how a segment is written.
type Options struct {
	// Prefix is prepended to the keys.
	Prefix string
	// ChunkSize is the size in bytes of the unit of compression, encryption and download.
	ChunkSize int
	// Compress enables compression. CompressHeuristic skips it for a segment whose first batch is compressed.
	Compress, CompressHeuristic bool
	// KeyID selects the key pair in Keys that wraps the data key. If it is empty, the segment is not encrypted.
	KeyID string
	Keys  Keyring
	// CustomFields selects the fields of Custom.
	CustomFields config.CustomFields
}

// OptionsOf returns the options that a broker's configs specify. It loads the key files.
func OptionsOf(c config.RemoteStorage) (Options, error) {
	o := Options{
		Prefix: c.Store.Prefix, ChunkSize: c.ChunkSize, Compress: c.Compress, CompressHeuristic: c.CompressHeuristic,
		KeyID: c.KeyPairID, Keys: Keyring{}, CustomFields: c.CustomFields,
	}
	for _, id := range slices.Sorted(maps.Keys(c.KeyPairs)) {
		public, publicErr := ReadKeyFile(c.KeyPairs[id].Public)
		private, privateErr := ReadKeyFile(c.KeyPairs[id].Private)
		err := errors.Join(publicErr, privateErr)
		if err == nil {
			if o.Keys[id], err = ParseKeyPair(public, private); err != nil {
				err = fmt.Errorf("%s and %s: %w", c.KeyPairs[id].Public, c.KeyPairs[id].Private, err)
			}
		}
		if err != nil {
			return Options{}, fmt.Errorf("load the tiered storage key pair %q: %w", id, err)
		}
	}
	if o.KeyID != "" {
		// A key that is too short to wrap a data key would otherwise fail every upload instead of the startup.
		if _, _, err := o.Keys.generate(o.KeyID); err != nil {
			return Options{}, err
		}
	}
	return o, nil
}

// ReadKeyFile returns the text of a PEM file in the form that encoding/pem accepts: UTF-8 without a byte order mark, indentation or blank lines.
func ReadKeyFile(path string) ([]byte, error) {
	text, err := textfile.ReadProperties(path)
	if err != nil {
		return nil, err
	}
	var normalized []byte
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\r' || r == '\n' }) {
		if line = strings.TrimSpace(line); line != "" {
			normalized = append(append(normalized, line...), '\n')
		}
	}
	return normalized, nil
}

// compresses reports whether a segment should be compressed.
func (o Options) compresses(log io.ReaderAt) bool {
	if !o.Compress || !o.CompressHeuristic {
		return o.Compress
	}
	// If the header is unreadable, the result does not matter, because the upload fails on the same bytes.
	header := make(batch.View, batch.HeaderSize)
	n, _ := log.ReadAt(header, 0)
	return n == len(header) && header.Codec() == batch.None
}
