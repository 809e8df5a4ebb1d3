package backup

import (
	"bytes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"

	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/object"
)

// Errors of [Open] that callers distinguish with errors.Is.
var (
	// ErrCorrupt means that an object is malformed, exceeds a limit or fails its checksum.
	ErrCorrupt = errors.New("the backup object is corrupt")
	// ErrKey means that an object is encrypted with a key that is not available.
	ErrKey = errors.New("the backup object is encrypted with a key that was not provided")
)

const (
	envelopeMagic   = "KVBK"
	envelopeVersion = 1
	// envelopeHeader is the size of the magic, the version, the size of the content and the size of the wrapped data key.
	envelopeHeader = len(envelopeMagic) + 1 + 4 + 2
	dataKeySize    = 32
)

// maxEnvelope returns more than the size of any envelope with size bytes of content.
func maxEnvelope(size int) int { return size + size/128 + 8<<10 }

var encoder = sync.OnceValues(func() (*zstd.Encoder, error) { return zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1)) })

var decoder = sync.OnceValues(func() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderMaxMemory(format.MaxPlanBytes))
})

// Seal compresses content, encrypts it unless key is nil, and adds a checksum. The checksum and the encryption cover the object's name, so that an
// object cannot pass for another one.
func Seal(name string, content []byte, key *rsa.PublicKey) ([]byte, error) {
	e, err := encoder()
	if err != nil {
		return nil, err
	}
	out := binary.BigEndian.AppendUint32(append([]byte(envelopeMagic), envelopeVersion), uint32(len(content)))
	if key == nil {
		out = e.EncodeAll(content, append(out, 0, 0))
		return append(out, checksum(name, out)...), nil
	}
	dataKey := make([]byte, dataKeySize)
	rand.Read(dataKey)
	wrapped, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, key, dataKey, nil)
	if err != nil {
		return nil, fmt.Errorf("wrap the data key: %w", err)
	}
	aead, err := object.NewAEAD(dataKey)
	if err != nil {
		return nil, err
	}
	out = append(binary.BigEndian.AppendUint16(out, uint16(len(wrapped))), wrapped...)
	out = aead.Seal(out, nil, e.EncodeAll(content, nil), slices.Concat([]byte(name), out))
	return append(out, checksum(name, out)...), nil
}

// Open verifies an envelope and returns its content, which has at most limit bytes. It tries each of the keys.
func Open(name string, envelope []byte, limit int, keys []*rsa.PrivateKey) ([]byte, error) {
	end := len(envelope) - sha256.Size
	if end < envelopeHeader || !bytes.HasPrefix(envelope, []byte(envelopeMagic)) || !bytes.Equal(envelope[end:], checksum(name, envelope[:end])) {
		return nil, fmt.Errorf("%w: the checksum does not match", ErrCorrupt)
	}
	fields := envelope[len(envelopeMagic):]
	version, size, keyEnd := fields[0], int64(binary.BigEndian.Uint32(fields[1:])), envelopeHeader+int(binary.BigEndian.Uint16(fields[5:]))
	if version != envelopeVersion {
		return nil, fmt.Errorf("the backup object has format version %d, which this release does not support: use a newer kvorum release", version)
	}
	if size > int64(limit) || keyEnd > end {
		return nil, fmt.Errorf("%w: its header is invalid, or its content exceeds %d bytes", ErrCorrupt, limit)
	}
	payload := envelope[keyEnd:end]
	if keyEnd > envelopeHeader {
		aead, err := unwrap(envelope[envelopeHeader:keyEnd], keys)
		if err != nil {
			return nil, err
		}
		if payload, err = aead.Open(nil, nil, payload, slices.Concat([]byte(name), envelope[:keyEnd])); err != nil {
			return nil, fmt.Errorf("%w: decrypt: %w", ErrCorrupt, err)
		}
	}
	d, err := decoder()
	if err != nil {
		return nil, err
	}
	content, err := d.DecodeAll(payload, make([]byte, 0, size))
	if err != nil || int64(len(content)) != size {
		return nil, fmt.Errorf("%w: its content does not decompress to %d bytes", ErrCorrupt, size)
	}
	return content, nil
}

func checksum(name string, data []byte) []byte {
	h := sha256.New()
	h.Write([]byte(name))
	h.Write(data)
	return h.Sum(nil)
}

func unwrap(wrapped []byte, keys []*rsa.PrivateKey) (cipher.AEAD, error) {
	for _, key := range keys {
		if dataKey, err := rsa.DecryptOAEP(sha256.New(), nil, key, wrapped, nil); err == nil && len(dataKey) == dataKeySize {
			return object.NewAEAD(dataKey)
		}
	}
	return nil, ErrKey
}
