package object

import (
	"bytes"
	"context"
	"crypto/cipher"
	"crypto/rsa"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"kvorum/broker/remote/blobstore"
)

// maxPreallocation limits the memory that a download allocates before the data arrives.
const maxPreallocation = 8 << 20

// Unusable reports whether err means that an object is missing or corrupt, which lasts until an operator repairs it.
func Unusable(err error) bool {
	return errors.Is(err, blobstore.ErrNotFound) || errors.Is(err, ErrCorrupt)
}

// LoadManifest downloads and validates the manifest of a segment. It needs no encryption key.
func LoadManifest(ctx context.Context, store blobstore.Store, location Location) (m *Manifest, err error) {
	key := location.Key(ManifestObject)
	var data bytes.Buffer
	if err = download(ctx, store, key, 0, -1, MaxManifestSize+1, &data); err == nil {
		m, err = ParseManifest(data.Bytes())
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", key, err)
	}
	return m, nil
}

func download(ctx context.Context, store blobstore.Store, key string, position, length, limit int64, into *bytes.Buffer) error {
	body, err := store.Get(ctx, key, position, length)
	if err != nil {
		return err
	}
	defer body.Close()
	_, err = into.ReadFrom(io.LimitReader(body, limit))
	return err
}

// Reader reads the chunks and indexes of one segment. It is safe for concurrent use, and holds no connection, so a caller may cache it.
type Reader struct {
	*Manifest
	store    blobstore.Store
	location Location
	aead     cipher.AEAD
}

// Open loads the manifest of a segment and decrypts its data key. keys may be nil if the segment is not encrypted. The unnamed keys are
// tried if keys lacks the segment's key pair.
func Open(ctx context.Context, store blobstore.Store, location Location, keys Keyring, unnamed ...*rsa.PrivateKey) (*Reader, error) {
	m, err := LoadManifest(ctx, store, location)
	if err != nil {
		return nil, err
	}
	r := &Reader{Manifest: m, store: store, location: location}
	if m.Encrypted() {
		if r.aead, err = keys.unwrap(m.doc.Encryption, unnamed); err != nil {
			return nil, fmt.Errorf("read %s: %w", location.Key(ManifestObject), err)
		}
	}
	return r, nil
}

// Chunk downloads chunk i and returns its original bytes. Record batches can span chunks.
func (r *Reader) Chunk(ctx context.Context, i int) ([]byte, error) {
	data, err := r.chunk(ctx, i)
	if err != nil {
		return nil, fmt.Errorf("read chunk %d of %s: %w", i, r.location.Key(LogObject), err)
	}
	return data, nil
}

func (r *Reader) chunk(ctx context.Context, i int) ([]byte, error) {
	if i < 0 || i >= r.Chunks() {
		return nil, fmt.Errorf("the segment has %d chunks", r.Chunks())
	}
	var sum []byte
	if sums := r.doc.Metadata.Checksums; sums != nil {
		sum = sums.Chunks[i*crc32.Size:]
	}
	data, err := r.fetch(ctx, LogObject, span{Position: r.positions[i], Size: r.positions[i+1] - r.positions[i]}, sum)
	size := int(r.doc.Chunks.originalSize(i))
	if err == nil && r.Compressed() {
		data, err = decompress(data, size)
	}
	if err == nil && len(data) != size {
		err = corrupt("the chunk has %d bytes instead of %d", len(data), size)
	}
	return data, err
}

// Index downloads an index and returns its original bytes. The result is empty if the index is empty or the segment has no transaction index.
func (r *Reader) Index(ctx context.Context, index Index) ([]byte, error) {
	var stored span
	if s := r.doc.Indexes.byIndex()[index]; s != nil {
		stored = *s
	}
	var sum []byte
	if sums := r.doc.Metadata.Checksums; sums != nil {
		sum = sums.Indexes[index*crc32.Size:]
	}
	data, err := r.fetch(ctx, IndexesObject, stored, sum)
	if err != nil {
		return nil, fmt.Errorf("read the %s index from %s: %w", index, r.location.Key(IndexesObject), err)
	}
	return data, nil
}

// fetch downloads a span, verifies it against the checksum at the start of sum unless sum is nil, and decrypts it.
func (r *Reader) fetch(ctx context.Context, kind Kind, s span, sum []byte) ([]byte, error) {
	var buffer bytes.Buffer
	if s.Size > 0 {
		buffer.Grow(int(min(s.Size, maxPreallocation)) + bytes.MinRead)
		if err := download(ctx, r.store, r.location.Key(kind), s.Position, s.Size, s.Size, &buffer); err != nil {
			return nil, err
		}
	}
	data := buffer.Bytes()
	if int64(len(data)) < s.Size {
		return nil, corrupt("the object is truncated: got %d of %d bytes at position %d", len(data), s.Size, s.Position)
	}
	if sum != nil {
		if got, want := crc32.Checksum(data, castagnoli), binary.BigEndian.Uint32(sum); got != want {
			return nil, corrupt("the checksum is %08x, but the manifest specifies %08x", got, want)
		}
	}
	if r.aead == nil || len(data) == 0 {
		return data, nil
	}
	data, err := r.aead.Open(data[:0], nil, data, r.doc.Encryption.AAD)
	if err != nil {
		return nil, corrupt("decrypt: %w", err)
	}
	return data, nil
}
