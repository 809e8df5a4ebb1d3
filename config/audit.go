package config

import (
	"regexp"
	"slices"
	"strings"
)

// Audit configures the audit log: which events it records, where it writes them, and how its file rotates.
type Audit struct {
	File     string // empty if there is no audit file
	Topic    string // empty if there is no audit topic
	MaxBytes int64
	Files    int
	// Management, Logins, Produces and Consumes select the categories of allowed operations to record.
	Management, Logins, Produces, Consumes bool
	// ExcludedPrincipals ("User:name") and ExcludedTopics are exempt from the recording of allowed operations. Topics are exempt only from produce and
	// consume events. ExcludedTopics includes the audit topic, because otherwise writing an event would generate another event.
	ExcludedPrincipals, ExcludedTopics []string
}

// auditEvents lists the valid values of kvorum.audit.events.
var auditEvents = [...]string{"management", "authentication", "produce", "consume"}

func (p *nodeParser) audit(n *Node) {
	events := p.value("kvorum.audit.events").List
	n.Audit = Audit{
		File: p.value("kvorum.audit.file").Text, Topic: p.value("kvorum.audit.topic").Text,
		MaxBytes: p.value("kvorum.audit.file.max.bytes").Int, Files: p.int("kvorum.audit.file.count"),
		Management: slices.Contains(events, auditEvents[0]), Logins: slices.Contains(events, auditEvents[1]),
		Produces: slices.Contains(events, auditEvents[2]), Consumes: slices.Contains(events, auditEvents[3]),
		ExcludedTopics: p.value("kvorum.audit.excluded.topics").List,
	}
	if n.Audit.Topic != "" {
		n.Audit.ExcludedTopics = append(slices.Clone(n.Audit.ExcludedTopics), n.Audit.Topic)
	}
	n.Audit.ExcludedPrincipals = p.principals("kvorum.audit.excluded.principals")
}

// principals parses a list of the form User:name;User:name. A name may contain commas, as certificate subjects do.
func (p *nodeParser) principals(key string) (principals []string) {
	for principal := range strings.SplitSeq(p.value(key).Text, ";") {
		principal = strings.TrimSpace(principal)
		if principal == "" {
			continue
		}
		if kind, name, ok := strings.Cut(principal, ":"); !ok || kind == "" || name == "" {
			p.fail(key, "%s: %q is not of the form User:name", key, principal)
			continue
		}
		principals = append(principals, principal)
	}
	return principals
}

// commaSeparatedUsers matches a list of principals that uses a comma instead of a semicolon as the separator.
var commaSeparatedUsers = regexp.MustCompile(`,\s*User:`)

// CommaSeparatedPrincipals returns the entries of super.users and kvorum.audit.excluded.principals that look like comma-separated lists. As in Apache Kafka,
// each entry counts as a single principal, so it matches no real user. The caller should log these entries at startup.
func (n *Node) CommaSeparatedPrincipals() []string {
	all := slices.Concat(n.SuperUsers, n.Audit.ExcludedPrincipals)
	return slices.DeleteFunc(all, func(user string) bool { return !commaSeparatedUsers.MatchString(user) })
}
