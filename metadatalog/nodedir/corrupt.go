package nodedir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"syscall"

	"kvorum/internal/bounded/jsondoc"
)

// ErrCorrupt matches the errors which mean that files in MetadataDir are corrupt, missing or outdated. A new copy of the metadata log repairs them.
var ErrCorrupt = errors.New("the metadata log is corrupt")

type corruptError struct{ error }

func (e corruptError) Unwrap() []error { return []error{e.error, ErrCorrupt} }

// Corruptf formats an error that matches ErrCorrupt.
func Corruptf(format string, args ...any) error { return corruptError{fmt.Errorf(format, args...)} }

// AsCorrupt makes an error from reading a file match ErrCorrupt, without changing its text. It leaves out the errors that a new copy would not
// fix, such as a read-only file system, a denied permission or a lack of file descriptors.
func AsCorrupt(err error) error {
	var errno syscall.Errno
	if err == nil || errors.As(err, &errno) && !errors.Is(errno, fs.ErrNotExist) && errno != syscall.EIO && errno != syscall.EBADMSG {
		return err
	}
	return corruptError{err}
}

// checksumStart starts a JSON file whose first field is the checksum of all later lines. Releases up to 0.9.0 ignore the field, and drop it when they
// rewrite the file, so it is never stale.
const checksumStart = "{\n  \"crc32c\": "

func checksumOf(rest []byte) []byte {
	return fmt.Appendf(nil, `"%08x",`, crc32.Checksum(rest, crc32.MakeTable(crc32.Castagnoli)))
}

// WriteJSON is WriteFile for a struct that encodes at least one field. It adds a checksum.
func WriteJSON(path string, v any) error {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("encode %s: %w", path, err)
	}
	rest := append(bytes.TrimPrefix(text, []byte("{\n")), '\n')
	return WriteFile(path, fmt.Appendf(nil, "%s%s\n%s", checksumStart, checksumOf(rest), rest))
}

// DecodeJSON decodes the text of the file at path, and verifies the checksum if there is one. Its errors match ErrCorrupt.
func DecodeJSON(path string, text []byte, v any) error {
	if err := jsondoc.Decode(text, v); err != nil {
		return Corruptf("%s is corrupt: %w", path, err)
	}
	after, found := bytes.CutPrefix(text, []byte(checksumStart))
	if stored, rest, _ := bytes.Cut(after, []byte("\n")); found && !bytes.Equal(stored, checksumOf(rest)) {
		return Corruptf("%s is corrupt: checksum mismatch", path)
	}
	return nil
}
