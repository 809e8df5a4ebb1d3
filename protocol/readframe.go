package protocol

import (
	"encoding/binary"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// FrameSizeError is the error for a response that is larger than the reader's limit.
type FrameSizeError struct {
	Size  int64
	Limit int
}

func (e *FrameSizeError) Error() string {
	return fmt.Sprintf("response size of %d bytes exceeds the limit of %d", e.Size, e.Limit)
}

// ReadFrame reads the next frame and returns it without its length prefix. It reuses into if the capacity is sufficient, and otherwise allocates a
// buffer with spare capacity. If into is nil, it allocates exactly the frame size. A frame larger than limit is rejected before its body is read.
// After an error, the contents of the returned slice are undefined, but it can be passed as into again.
func ReadFrame(r io.Reader, limit int, into []byte) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return into, err
	}
	n := int64(binary.BigEndian.Uint32(size[:]))
	switch {
	case n > int64(limit):
		return into, &FrameSizeError{Size: n, Limit: limit}
	case into == nil:
		into = make([]byte, n)
	case int64(cap(into)) < n:
		into = make([]byte, n+n/4)
	}
	into = into[:n]
	_, err := io.ReadFull(r, into)
	return into, err
}

// ReadResponseFrame combines ReadFrame and ReadResponse to read the response with correlation ID id. resp may share memory with the returned frame. If the
// correlation ID does not match, resp is not modified.
func ReadResponseFrame(r io.Reader, limit int, into []byte, id int32, resp kmsg.Response) ([]byte, error) {
	frame, err := ReadFrame(r, limit, into)
	if err != nil {
		return frame, err
	}
	if len(frame) >= 4 {
		if got := int32(binary.BigEndian.Uint32(frame)); got != id {
			return frame, fmt.Errorf("response has correlation ID %d, expected %d", got, id)
		}
	}
	_, err = ReadResponse(frame, resp)
	return frame, err
}
