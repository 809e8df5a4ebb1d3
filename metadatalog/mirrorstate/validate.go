package mirrorstate

import (
	"encoding/json"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/bounded/regex"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// Limits on requests and entries.
const (
	// maxDocumentBytes limits an AlterMirror or ReportMirror document. It is enough for mirror.MaxTopics names of the maximum length.
	maxDocumentBytes = 4 << 20
	// maxEntryBytes is Apache Kafka's limit on a config value. Every stored entry is such a value.
	maxEntryBytes = 32767
	// entryReserve is left free in an entry for the fields that later changes set, so that a pause or a failover never exceeds maxEntryBytes.
	entryReserve = 256
	maxNameBytes = 64
	maxAddresses = 100
	// patternLimit is the limit of release 0.10.0, whose brokers must be able to compile a stored pattern.
	patternLimit regex.Limit = 50_000
	// maxClusterIDBytes allows for the IDs of other implementations.
	maxClusterIDBytes = 255
)

var (
	validName    = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]*$`)
	validAddress = regexp.MustCompile(`^(?:[a-zA-Z0-9._-]{1,253}|\[[0-9a-fA-F:.]{2,45}(?:%[a-zA-Z0-9._-]{1,64})?\]):([0-9]{1,5})$`)
)

func invalid(format string, args ...any) *errcode.Error {
	return errcode.New(errcode.InvalidRequest, format, args...)
}

// decode rejects unknown fields, because ignoring an option of a later release could change the meaning of a request.
func decode(api string, document []byte, into any) *errcode.Error {
	err := jsondoc.Request(maxDocumentBytes).DecodeStrict(document, into)
	if errors.As(err, new(*jsondoc.LimitError)) {
		return invalid("Invalid %s request: %v. Specify fewer topics or partitions.", api, err)
	}
	if malformed := new(json.SyntaxError); errors.As(err, &malformed) { // Its text quotes a character, which could be part of a password.
		return invalid("Invalid %s document: syntax error at byte %d.", api, malformed.Offset)
	}
	if err != nil {
		return invalid("Invalid %s document: %.200s.", api, err)
	}
	return nil
}

// ReadChange decodes an AlterMirror request, and makes the checks that do not depend on the metadata.
func ReadChange(subject string, document []byte) (mirror.Change, *errcode.Error) {
	var c mirror.Change
	if err := decode("AlterMirror", document, &c); err != nil {
		return c, err
	}
	if subject != c.Subject() {
		return c, invalid("The subject of the AlterMirror request does not match its document.")
	}
	return c, checkFields(c)
}

// actionFields lists the optional fields that each action accepts.
var actionFields = map[mirror.Action][]string{
	mirror.Create:   {"settings", "credentials", "source_cluster_id", "reversal_of", "paused"},
	mirror.Update:   {"settings", "credentials", "source_cluster_id"},
	mirror.Adopt:    {"sources"},
	mirror.Join:     {"sources", "topics"},
	mirror.Pause:    {"topics"},
	mirror.Resume:   {"topics", "accept_gaps", "truncate", "accept_keys"},
	mirror.Promote:  {"topics", "checked"},
	mirror.Failover: {"topics"},
	mirror.Delete:   {},
}

// checkFields rejects a field that the action would ignore. For example, a deletion with a list of topics must not delete the whole mirror.
func checkFields(c mirror.Change) *errcode.Error {
	accepted, known := actionFields[c.Action]
	if !known {
		return invalid("Unknown AlterMirror action %.40q.", c.Action)
	}
	present := map[string]bool{
		"topics": len(c.Topics) > 0, "settings": c.Settings != nil, "credentials": c.Credentials != nil, "source_cluster_id": c.SourceClusterID != "",
		"paused": c.Paused, "sources": len(c.Sources) > 0, "accept_gaps": len(c.AcceptGaps) > 0, "truncate": len(c.Truncate) > 0,
		"reversal_of": c.ReversalOf != 0, "checked": c.Checked != nil, "accept_keys": len(c.AcceptKeys) > 0,
	}
	for _, field := range slices.Sorted(maps.Keys(present)) {
		if present[field] && !slices.Contains(accepted, field) {
			return invalid("The AlterMirror action %s does not accept the field %s.", c.Action, field)
		}
	}
	if max(len(c.Topics), len(c.Sources), len(c.Checked)) > mirror.MaxTopics || max(len(c.AcceptGaps), len(c.Truncate), len(c.AcceptKeys)) > mirror.MaxPartitions {
		return invalid("An AlterMirror request can list at most %d topics and %d partitions.", mirror.MaxTopics, mirror.MaxPartitions)
	}
	return checkDistinct(c.Sources)
}

// ReadReport decodes a ReportMirror request, and makes the checks that do not depend on the metadata.
func ReadReport(document []byte) (mirror.Report, *errcode.Error) {
	var r mirror.Report
	if err := decode("ReportMirror", document, &r); err != nil {
		return r, err
	}
	if max(len(r.Topics), len(r.Sealed), len(r.Suspects), len(r.Repaired), len(r.TopicACLs)) > mirror.MaxReported {
		return r, invalid("A ReportMirror request can list at most %d topics and %d partitions.", mirror.MaxReported, mirror.MaxReported)
	}
	for _, s := range r.Sealed {
		if s.EndOffset < 0 || len(s.Aborted) > min(s.AbortedCount, mirror.MaxAbortedListed) || len(s.Producers) > mirror.MaxAbortedListed {
			return r, invalid("Invalid stop point for partition %d of topic ID %s.", s.Partition, s.TopicID)
		}
	}
	return r, checkDistinct(r.Topics)
}

// ReadSyncRequest decodes a SyncMirror request.
func ReadSyncRequest(subject string, document []byte) (mirror.SyncRequest, *errcode.Error) {
	var r mirror.SyncRequest
	if err := decode("SyncMirror", document, &r); err != nil {
		return r, err
	}
	switch {
	case subject != r.Subject():
		return r, invalid("The subject of the SyncMirror request does not match its document.")
	case len(r.Topics) > mirror.MaxTopics:
		return r, invalid("A SyncMirror request can list at most %d topics.", mirror.MaxTopics)
	}
	return r, nil
}

func checkDistinct(topics []mirror.SourceTopic) *errcode.Error {
	seen := make(map[string]bool, len(topics))
	for _, t := range topics {
		if seen[t.Name] {
			return invalid("Topic %.249q is listed more than once.", t.Name)
		}
		seen[t.Name] = true
	}
	return nil
}

// CheckName returns INVALID_REQUEST if name cannot be the name of a mirror.
func CheckName(name string) *errcode.Error {
	if len(name) > maxNameBytes || !validName.MatchString(name) {
		return invalid("Invalid mirror name %.80q. Use at most %d letters, digits, '.', '_' and '-', and start with a letter or a digit.", name, maxNameBytes)
	}
	return nil
}

func checkClusterID(source, own string) *errcode.Error {
	switch {
	case source == own:
		return invalid("The source has cluster ID %s, which is this cluster's ID. A cluster cannot mirror itself. Check the source address.", own)
	case len(source) > maxClusterIDBytes || strings.ContainsFunc(source, unicode.IsControl):
		return invalid("The source's cluster ID is longer than %d bytes or contains control characters.", maxClusterIDBytes)
	}
	return nil
}

// CheckSettings returns INVALID_REQUEST if the controller would reject the settings in any cluster.
func CheckSettings(s mirror.Settings) *errcode.Error {
	switch {
	case len(s.Source) == 0 || len(s.Source) > maxAddresses:
		return invalid("A mirror needs 1 to %d source addresses, but the request has %d.", maxAddresses, len(s.Source))
	case s.BytesPerSecond < 0:
		return invalid("Invalid bandwidth limit %d. Specify a positive number of bytes per second, or 0 for no limit.", s.BytesPerSecond)
	case s.ReplicationFactor < 0:
		return invalid("Invalid replication factor %d. Specify a positive number, or 0 for the cluster's default.", s.ReplicationFactor)
	}
	for _, address := range s.Source {
		if err := checkAddress(address); err != nil {
			return err
		}
	}
	for _, p := range [][2]string{
		{"topic", s.Topics}, {"excluded topic", s.ExcludeTopics}, {"group", s.Groups}, {"excluded group", s.ExcludeGroups}, {"log start", s.FollowLogStart},
	} {
		if _, err := patternLimit.CompileWhole(p[1]); err != nil {
			return invalid("Invalid %s pattern %.100q: %.200s. A pattern is an RE2 expression that must match a whole name, such as orders.*", p[0], p[1], err)
		}
	}
	return nil
}

func checkAddress(address string) *errcode.Error {
	if strings.Contains(address, "@") { // The address is not quoted, because it may contain a password.
		return invalid("A source address contains '@'. Specify HOST:PORT, and put the username and password in the client properties.")
	}
	if parts := validAddress.FindStringSubmatch(address); parts != nil {
		if port, err := strconv.ParseUint(parts[1], 10, 16); err == nil && port > 0 {
			return nil
		}
	}
	return invalid("Invalid source address %.300q. Specify HOST:PORT with a port from 1 to 65535, and put an IPv6 address in brackets.", address)
}

// Selector returns the predicate for the names that match pattern and do not match excluded. Invalid patterns select nothing.
func Selector(pattern, excluded string) func(name string) bool {
	include, includeErr := patternLimit.CompileWhole(pattern)
	exclude, excludeErr := patternLimit.CompileWhole(excluded)
	return func(name string) bool {
		return includeErr == nil && excludeErr == nil && include.MatchString(name) && !exclude.MatchString(name)
	}
}

// checkEntrySize rejects the record of an entry that is too large. what is the subject of the error's sentence.
func checkEntrySize(m record.Message, what string) *errcode.Error {
	if size, limit := len(*m.Record.(*record.ConfigRecord).Value), maxEntryBytes-entryReserve; size > limit {
		return invalid("%s need %d bytes in the metadata log, but the limit is %d.", what, size, limit)
	}
	return nil
}
