package object

import (
	"bytes"
	"context"
	"crypto/cipher"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"kvorum/broker/remote/blobstore"
	"kvorum/broker/remote/core"
	"kvorum/protocol/batch"
)

// Source is a local segment to upload.
type Source struct {
	Partition core.Partition
	Segment   core.Segment
	// Log holds Segment.Size bytes of record batches.
	Log     io.ReaderAt
	Indexes Indexes
	// Pace is called with the size of each step that has been read, and may delay the next step. It may be nil.
	Pace func(bytes int) error
}

// stepBytes is the size of the steps in which a chunk is read, so that a pause does not have to wait for a whole chunk.
const stepBytes = 128 << 10

// Upload writes the log, the indexes and finally the manifest. It holds one chunk of the log in memory at a time. If a record batch is corrupt, the error
// matches ErrCorrupt and no manifest is written. After any error, the caller removes the remaining objects with Delete.
func Upload(ctx context.Context, store blobstore.Store, source Source, options Options) (*Manifest, error) {
	location := Name{Partition: source.Partition, Start: source.Segment.Start, ID: source.Segment.ID}.Location(options.Prefix)
	u := &upload{store: store, source: source}
	if err := u.prepare(options); err != nil {
		return nil, fmt.Errorf("upload %s: %w", location.Key(LogObject), err)
	}
	for _, step := range []struct {
		kind Kind
		put  func(context.Context, string) error
	}{{LogObject, u.putLog}, {IndexesObject, u.putIndexes}, {ManifestObject, u.putManifest}} {
		if err := step.put(ctx, location.Key(step.kind)); err != nil {
			return nil, fmt.Errorf("upload %s: %w", location.Key(step.kind), err)
		}
	}
	return u.manifest, nil
}

// upload is the state of one call of Upload.
type upload struct {
	store    blobstore.Store
	source   Source
	doc      document
	aead     cipher.AEAD
	manifest *Manifest

	count   int
	sizes   []int64
	batches batch.Verifier
	// The first three buffers are reused for every chunk. pending is the part of the current chunk that the store has not read yet.
	original, compressed, sealed, pending []byte
	err                                   error
}

func (u *upload) prepare(options Options) (err error) {
	s := u.source.Segment
	u.doc = document{Version: manifestVersion, Compressed: options.compresses(u.source.Log), Metadata: newMetadata(u.source.Partition, s)}
	u.doc.Chunks = chunkIndex{ChunkSize: int64(options.ChunkSize), FileSize: int64(s.Size)}
	u.doc.Metadata.Checksums = new(checksums)
	if u.count, err = u.doc.Chunks.count(); err != nil || u.count == 0 {
		return fmt.Errorf("cannot divide %d bytes into chunks of %d bytes: a segment needs 1 to %d chunks of at most %d bytes",
			s.Size, options.ChunkSize, MaxChunks, MaxChunkSize)
	}
	for i, index := range u.source.Indexes {
		if len(index) > MaxIndexSize {
			return fmt.Errorf("the %s index has %d bytes, which exceeds the limit of %d", Index(i), len(index), MaxIndexSize)
		}
	}
	u.original = make([]byte, u.doc.Chunks.originalSize(0))
	if options.KeyID != "" {
		u.doc.Encryption, u.aead, err = options.Keys.generate(options.KeyID)
	}
	return err
}

func (u *upload) putLog(ctx context.Context, key string) error {
	c := &u.doc.Chunks
	hint := c.FileSize
	if u.aead != nil {
		hint += int64(u.count) * sealOverhead
	}
	err := u.store.Put(ctx, key, u, hint)
	switch {
	case u.err != nil:
		// A store may hide the cause of a failed read from the body.
		return u.err
	case err != nil:
		return err
	case len(u.sizes) < u.count || len(u.pending) > 0:
		return errors.New("the object store reported success before it read the whole segment")
	case u.doc.Compressed:
		c.Type = variableChunks
		c.StoredSizes, err = encodeSizes(u.sizes)
		return err
	}
	c.Type, c.FinalStoredSize = fixedChunks, u.sizes[u.count-1]
	c.StoredSize = c.ChunkSize + u.sizes[0] - c.originalSize(0)
	return nil
}

// Read yields the content of the log object.
func (u *upload) Read(p []byte) (int, error) {
	if len(u.pending) == 0 && u.err == nil {
		if len(u.sizes) == u.count {
			return 0, io.EOF
		}
		u.pending, u.err = u.nextChunk()
	}
	n := copy(p, u.pending)
	u.pending = u.pending[n:]
	return n, u.err
}

func (u *upload) pace(bytes int) error {
	if u.source.Pace == nil {
		return nil
	}
	return u.source.Pace(bytes)
}

// readChunk fills chunk from a position of the log, and verifies it.
func (u *upload) readChunk(chunk []byte, position int64) error {
	for step := range slices.Chunk(chunk, stepBytes) {
		if n, err := u.source.Log.ReadAt(step, position); n < len(step) {
			if errors.Is(err, io.EOF) {
				return corrupt("the local segment has at most %d of %d bytes", position+int64(n), u.source.Segment.Size)
			}
			return fmt.Errorf("read position %d of the local segment: %w", position, err)
		}
		position += int64(len(step))
		if err := verifyChunk(&u.batches, step, position == u.doc.Chunks.FileSize); err != nil {
			return err
		}
		if err := u.pace(len(step)); err != nil {
			return err
		}
	}
	return nil
}

// nextChunk verifies the same bytes that it uploads, so a faulty disk cannot return different data to the check and to the upload.
func (u *upload) nextChunk() (chunk []byte, err error) {
	i := len(u.sizes)
	chunk = u.original[:u.doc.Chunks.originalSize(i)]
	if err := u.readChunk(chunk, int64(i)*u.doc.Chunks.ChunkSize); err != nil {
		return nil, err
	}
	if u.doc.Compressed {
		if u.compressed, err = compress(u.compressed[:0], chunk); err != nil {
			return nil, err
		}
		chunk = u.compressed
	}
	if u.aead != nil {
		u.sealed = u.aead.Seal(u.sealed[:0], nil, chunk, u.doc.Encryption.AAD)
		chunk = u.sealed
	}
	u.sizes = append(u.sizes, int64(len(chunk)))
	sums := u.doc.Metadata.Checksums
	sums.Chunks = binary.BigEndian.AppendUint32(sums.Chunks, crc32.Checksum(chunk, castagnoli))
	return chunk, nil
}

func (u *upload) putIndexes(ctx context.Context, key string) error {
	var spans [indexCount]*span
	var parts []io.Reader
	var size int64
	sums := u.doc.Metadata.Checksums
	for i, index := range u.source.Indexes {
		if u.aead != nil && len(index) > 0 {
			index = u.aead.Seal(nil, nil, index, u.doc.Encryption.AAD)
		}
		if index != nil || Index(i) != TransactionIndex {
			spans[i] = &span{Position: size, Size: int64(len(index))}
		}
		parts, size = append(parts, bytes.NewReader(index)), size+int64(len(index))
		sums.Indexes = binary.BigEndian.AppendUint32(sums.Indexes, crc32.Checksum(index, castagnoli))
	}
	u.doc.Indexes = indexSpans{spans[OffsetIndex], spans[TimeIndex], spans[ProducerSnapshot], spans[LeaderEpochIndex], spans[TransactionIndex]}
	return u.store.Put(ctx, key, io.MultiReader(parts...), size)
}

func (u *upload) putManifest(ctx context.Context, key string) error {
	data, err := json.Marshal(u.doc)
	if err != nil {
		return err
	}
	// Parsing the manifest ensures that a reader will accept it.
	if u.manifest, err = ParseManifest(data); err != nil {
		return err
	}
	return u.store.Put(ctx, key, bytes.NewReader(data), int64(len(data)))
}
