package configdef

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Validator restricts the values of a config beyond its type. String returns the same text as Apache Kafka's validator, and the configuration
// reference shows it.
type Validator interface {
	// Check returns an error if v is not a valid value of the named config.
	Check(name string, v Value) *Error
	String() string
}

// rangeValid corresponds to ConfigDef.Range.
type rangeValid struct {
	low, high float64
	bounded   bool
}

// AtLeast accepts the numbers from low on.
func AtLeast(low float64) Validator { return rangeValid{low: low} }

// Between accepts the numbers from low to high, inclusive.
func Between(low, high float64) Validator { return rangeValid{low: low, high: high, bounded: true} }

// Check implements Validator.
func (r rangeValid) Check(name string, v Value) *Error {
	n := v.Real
	if v.Type != Double {
		n = float64(v.Int)
	}
	switch {
	case n < r.low:
		return InvalidValue(name, v.String(), "Value must be at least "+plain(r.low))
	case r.bounded && n > r.high:
		return InvalidValue(name, v.String(), "Value must be no more than "+plain(r.high))
	}
	return nil
}

func (r rangeValid) String() string {
	if !r.bounded {
		return "[" + plain(r.low) + ",...]"
	}
	return "[" + plain(r.low) + ",...," + plain(r.high) + "]"
}

func plain(f float64) string { return strconv.FormatFloat(f, 'f', -1, 64) }

// GzipLevel validates the level of CompressionType.GZIP: 1 to 9, or -1 for zlib's default.
type GzipLevel struct{}

// Check implements Validator.
func (GzipLevel) Check(name string, v Value) *Error {
	if v.Int == -1 || v.Int >= 1 && v.Int <= 9 {
		return nil
	}
	return InvalidValue(name, v.String(), "Value must be between 1 and 9 or equal to -1")
}

// String implements Validator.
func (GzipLevel) String() string { return "[1,...,9] or -1" }

// ValidString corresponds to ConfigDef.ValidString, or to CaseInsensitiveValidString if fold is set.
type ValidString struct {
	Words []string
	fold  bool
}

// OneOf accepts the given words.
func OneOf(words ...string) Validator { return ValidString{Words: words} }

// OneOfFold is like OneOf, but ignores case.
func OneOfFold(words ...string) Validator { return ValidString{Words: words, fold: true} }

// Check implements Validator.
func (w ValidString) Check(name string, v Value) *Error {
	for _, word := range w.Words {
		if word == v.Text || w.fold && strings.EqualFold(word, v.Text) {
			return nil
		}
	}
	text := "String must be one of"
	if w.fold {
		text += " (case insensitive)"
	}
	return InvalidValue(name, v.Text, text+": "+strings.Join(w.Words, ", "))
}

// String implements Validator.
func (w ValidString) String() string {
	s := "[" + strings.Join(w.Words, ", ") + "]"
	if w.fold {
		s = "(case insensitive) " + s
	}
	return s
}

// NonEmpty corresponds to ConfigDef.NonEmptyString.
type NonEmpty struct{}

// Check implements Validator.
func (NonEmpty) Check(name string, v Value) *Error {
	if v.Text == "" {
		return InvalidValue(name, v.Text, "String must be non-empty")
	}
	return nil
}

// String implements Validator.
func (NonEmpty) String() string { return "non-empty string" }

// NotInternal rejects topic names with the prefix of Kafka's internal topics.
type NotInternal struct{}

// Check implements Validator.
func (NotInternal) Check(name string, v Value) *Error {
	if strings.HasPrefix(v.Text, "__") {
		return Invalid("%s: DLQ topic name must not start with '__'", name)
	}
	return nil
}

// String implements Validator.
func (NotInternal) String() string { return "must not start with `__`" }

// ListRule specifies whether a list may be empty (ConfigDef.ValidList).
type ListRule bool

// The values of ListRule.
const (
	NotEmpty     ListRule = false
	EmptyAllowed ListRule = true
)

// ValidList corresponds to ConfigDef.ValidList. If Words is empty, every non-empty entry is valid. It never sees duplicates because Parse removes
// them first, as Apache Kafka does.
type ValidList struct {
	empty ListRule
	Words []string
}

// ListOf accepts a list of the given words, or of any non-empty entries if there are no words.
func ListOf(empty ListRule, words ...string) Validator { return ValidList{empty: empty, Words: words} }

// Check implements Validator.
func (l ValidList) Check(name string, v Value) *Error {
	if len(v.List) == 0 && l.empty == NotEmpty {
		valid := "any non-empty value"
		if len(l.Words) > 0 {
			valid = l.String()
		}
		return Invalid("Configuration '%s' must not be empty. Valid values include: %s", name, valid)
	}
	for _, entry := range v.List {
		if entry == "" {
			return Invalid("Configuration '%s' values must not be empty.", name)
		}
		if len(l.Words) > 0 && !slices.Contains(l.Words, entry) {
			return InvalidValue(name, entry, "String must be one of: "+strings.Join(l.Words, ", "))
		}
	}
	return nil
}

// String implements Validator.
func (l ValidList) String() string {
	if len(l.Words) == 0 {
		return ""
	}
	return "[" + strings.Join(l.Words, ", ") + "]"
}

// WithoutDuplicates removes duplicates in place, keeping the first occurrence of each entry.
func WithoutDuplicates(list []string) []string {
	seen := make(map[string]struct{}, len(list))
	kept := list[:0]
	for _, entry := range list {
		if _, ok := seen[entry]; !ok {
			seen[entry] = struct{}{}
			kept = append(kept, entry)
		}
	}
	return kept
}

// ThrottledReplicas corresponds to ThrottledReplicaListValidator.
type ThrottledReplicas struct{}

const throttledForm = "[partitionId]:[brokerId],[partitionId]:[brokerId],..."

var throttledReplica = regexp.MustCompile(`^[0-9]+:[0-9]+$`)

// Check implements Validator.
func (ThrottledReplicas) Check(name string, v Value) *Error {
	// Trailing empty entries ("0:1,") are accepted, because Apache Kafka joins the entries again before it validates them.
	list := v.List
	for len(list) > 0 && list[len(list)-1] == "" {
		list = list[:len(list)-1]
	}
	if len(list) == 0 || len(list) == 1 && list[0] == "*" {
		return nil
	}
	for _, entry := range list {
		if !throttledReplica.MatchString(entry) {
			return InvalidValue(name, "["+strings.Join(v.List, ", ")+"]",
				fmt.Sprintf("%s must be the literal '*' or a list of replicas in the following format: %s", name, throttledForm))
		}
	}
	return nil
}

// String implements Validator.
func (ThrottledReplicas) String() string { return throttledForm }
