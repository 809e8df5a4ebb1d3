package listener

import (
	"strconv"
	"strings"
)

const (
	// namesPerEvent is the number of resources in one event. A request with more resources produces several events, so that no line is too long for a
	// log collector.
	namesPerEvent = 10
	// maxAuditNames limits the resources that are named for one request. It is ten times the number of records that a controller writes for one request.
	maxAuditNames = 100_000
	// maxRejectedNames is the limit for a request that had no effect, which any client can send.
	maxRejectedNames = 100
	// maxAuditText limits a name or detail, in bytes. It is enough for an ACL with a long distinguished name and the longest topic name.
	maxAuditText = 512
)

// AuditResource is a resource that a request refers to. Detail describes the change, if the API's name does not.
type AuditResource struct{ Type, Name, Detail string }

// resourceList holds the resources of a request, up to a limit.
type resourceList struct {
	named   []AuditResource
	limit   int
	omitted int
}

func (l *resourceList) add(kind, name, detail string) {
	if len(l.named) >= l.limit {
		l.omitted++
		return
	}
	l.named = append(l.named, AuditResource{kind, truncate(name, maxAuditText), truncate(detail, maxAuditText)})
}

// events yields the resources of each event. There is at least one event, and the last one counts the omitted resources.
func (l *resourceList) events(yield func(AuditResources) bool) {
	for rest := l.named; ; {
		var event AuditResources
		event.named = copy(event.first[:], rest)
		event.Count, rest = event.named, rest[event.named:]
		if len(rest) == 0 {
			event.Count += l.omitted
		}
		if !yield(event) || len(rest) == 0 {
			return
		}
	}
}

// AuditResources holds the resources of one event. It is comparable, so that a trail can aggregate identical events.
type AuditResources struct {
	first [namesPerEvent]AuditResource
	named int
	// Count includes the resources that are not named because the request exceeded a limit.
	Count int
}

// Named returns the resources whose names were recorded.
func (n *AuditResources) Named() []AuditResource { return n.first[:n.named] }

// Without returns a copy that omits the named resources for which out returns true.
func (n *AuditResources) Without(out func(AuditResource) bool) AuditResources {
	kept := AuditResources{}
	for _, r := range n.Named() {
		if !out(r) {
			kept.first[kept.named] = r
			kept.named++
		}
	}
	kept.Count = kept.named + n.Count - n.named
	return kept
}

// String formats the named resources as "type:name (detail)", followed by the number of remaining resources.
func (n *AuditResources) String() string {
	var text strings.Builder
	for i, r := range n.Named() {
		if i > 0 {
			text.WriteByte(',')
		}
		text.WriteString(r.Type + ":" + r.Name)
		if r.Detail != "" {
			text.WriteString(" (" + r.Detail + ")")
		}
	}
	if more := n.Count - n.named; more > 0 {
		text.WriteString(" and " + strconv.Itoa(more) + " more")
	}
	return text.String()
}
