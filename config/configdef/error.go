package configdef

import "fmt"

// Kind is the Kafka error code to return for a rejected configuration.
type Kind uint8

const (
	// InvalidConfig is INVALID_CONFIG (40): ConfigException and
	// InvalidConfigurationException.
	InvalidConfig Kind = iota
	// InvalidRequest is INVALID_REQUEST (42).
	InvalidRequest
)

// Error reports a rejected configuration. Its text is returned to the client and follows Apache Kafka's wording.
type Error struct {
	Kind Kind
	Text string
}

func (e *Error) Error() string { return e.Text }

// Invalid returns an InvalidConfig error with the formatted text.
func Invalid(format string, args ...any) *Error {
	return &Error{Kind: InvalidConfig, Text: fmt.Sprintf(format, args...)}
}

// InvalidValue corresponds to Apache Kafka's ConfigException(name, value, message).
func InvalidValue(name, value, message string) *Error {
	return Invalid("Invalid value %s for configuration %s: %s", value, name, message)
}
