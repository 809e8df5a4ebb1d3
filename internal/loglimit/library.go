package loglimit

import (
	"bytes"
	"log"
	"log/slog"
)

// maxLibraryText limits the text of a line, in bytes. It is large enough for a stack trace.
const maxLibraryText = 8 << 10

// ForLibrary returns a logger for a library that formats its own errors, such as net/http. The errors become warnings with one message, so that they
// are limited together.
func ForLibrary(to *slog.Logger, message string) *log.Logger {
	return log.New(libraryWriter{to, message}, "", 0)
}

type libraryWriter struct {
	to      *slog.Logger
	message string
}

// Write implements io.Writer.
func (w libraryWriter) Write(text []byte) (int, error) {
	w.to.Warn(w.message, "error", string(bytes.TrimSpace(text[:min(len(text), maxLibraryText)])))
	return len(text), nil
}
