package errcode

import (
	"fmt"
	"reflect"
	"slices"

	"kvorum/internal/printable"
)

// MaxMessageBytes limits the message of an Error, so that a handler can quote its input without regard to the size. It is well below the 32,767 bytes
// that clients accept in a string.
const MaxMessageBytes = 8 << 10

func shorten(text string) string { return printable.Shorten(text, MaxMessageBytes) }

// formatMessage shortens long arguments before it formats them, because quoting alone can quadruple their size.
func formatMessage(format string, args ...any) string {
	for i, arg := range args {
		if short, ok := shortenArgument(arg); ok {
			return formatMessage(format, slices.Concat(args[:i], []any{short}, args[i+1:])...)
		}
	}
	return shorten(fmt.Sprintf(format, args...))
}

// shortenArgument returns a shorter value of the same type for a string or a slice that cannot fit in a message.
func shortenArgument(arg any) (short any, ok bool) {
	v := reflect.ValueOf(arg)
	switch {
	case v.Kind() == reflect.String && v.Len() > MaxMessageBytes:
		return reflect.ValueOf(shorten(v.String())).Convert(v.Type()).Interface(), true
	case v.Kind() != reflect.Slice:
		return nil, false
	}
	// The remaining elements still exceed the limit, so the message shows that it is incomplete.
	for i, size := 0, 0; i < v.Len(); i++ {
		if size > MaxMessageBytes {
			return v.Slice(0, i).Interface(), true
		}
		if size++; v.Index(i).Kind() == reflect.String {
			size += v.Index(i).Len()
		}
	}
	return nil, false
}
