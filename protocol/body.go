package protocol

import (
	"io"
	"math"
)

// Source is a byte range of known length that is not in memory, such as consecutive batches in a log segment. The bytes must not change while the
// source is in use.
type Source interface {
	// Len returns the number of bytes.
	Len() int
	// WriteTo writes all bytes to w. If w is a *net.TCPConn, the write can be zero-copy.
	WriteTo(w io.Writer) (int64, error)
	// AppendTo appends all bytes to dst. It is intended for small sources.
	AppendTo(dst []byte) ([]byte, error)
}

// Body is an encoded response body. It consists of in-memory bytes and the sources that are inserted between them.
type Body struct {
	Bytes   []byte
	Inserts []Insert // sorted by At
}

// Insert is a source that is inserted before offset At of Body.Bytes.
type Insert struct {
	At     int
	Source Source
}

// Size returns the size of the whole body in bytes.
func (b *Body) Size() int {
	size := len(b.Bytes)
	for i := range b.Inserts {
		size += b.Inserts[i].Source.Len()
	}
	if size > math.MaxInt32 {
		panic("protocol: response body exceeds 2 GiB") // callers enforce much lower limits
	}
	return size
}

// Reset empties the body and drops its references to the sources. It keeps the buffers for reuse.
func (b *Body) Reset() {
	b.Bytes = b.Bytes[:0]
	clear(b.Inserts)
	b.Inserts = b.Inserts[:0]
}

// insert adds a source after the bytes written so far.
func (b *Body) insert(s Source) {
	b.Inserts = append(b.Inserts, Insert{At: len(b.Bytes), Source: s})
}
