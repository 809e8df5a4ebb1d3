package metadata

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"kvorum/internal/bounded/jsondoc"
)

// Author identifies the client that requested a change.
type Author struct {
	Principal string `json:"principal"`           // Type:name
	Client    string `json:"client"`              // client address
	Forwarder string `json:"forwarder,omitempty"` // address of the broker that forwarded the request
	ClientID  string `json:"client_id,omitempty"`
	Request   string `json:"request"`
	TimeMs    int64  `json:"time_ms"` // time of the response, in Unix milliseconds
}

// Authors holds the changes recorded in the nodes' audit logs (docs/operate/audit.md).
type Authors struct {
	events []auditEvent // sorted by time
}

type auditEvent struct {
	Author
	resources []resourceName
	failed    bool // for at least one resource
}

// better reports whether a is a more likely author of the change at time ms than the other event. A successful request ranks higher, because a failed
// request may have changed nothing.
func (a *auditEvent) better(than *auditEvent, ms int64) bool {
	if than == nil || a.failed != than.failed {
		return than == nil || than.failed
	}
	return distance(a.TimeMs, ms) < distance(than.TimeMs, ms)
}

const (
	// A controller responds once the change is committed and the brokers have it, which takes at most a second. The rest of the window allows for clock
	// skew and busy machines.
	auditWindowAfterMs, auditWindowBeforeMs = 10_000, 1_000
	// maxAuditLine limits the length of a line. kvorum writes lines of at most 8 KiB.
	maxAuditLine = 1 << 20
)

// ReadAuthors reads audit log files. Pass the files of all nodes. Partial lines left by a power loss are skipped.
func ReadAuthors(files []string) (*Authors, error) {
	a := new(Authors)
	for _, path := range files {
		if err := a.read(path); err != nil {
			return nil, fmt.Errorf("read audit log %s: %w", path, err)
		}
	}
	slices.SortStableFunc(a.events, func(x, y auditEvent) int { return cmp.Compare(x.TimeMs, y.TimeMs) })
	return a, nil
}

func (a *Authors) read(path string) (err error) {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	lines := bufio.NewScanner(file)
	lines.Buffer(make([]byte, 64<<10), maxAuditLine)
	var parseErr error
	anyValid := false
	for number := 1; lines.Scan(); number++ {
		e, ok, err := parseAuditEvent(lines.Bytes())
		switch {
		case err != nil && parseErr == nil:
			parseErr = fmt.Errorf("line %d: %w", number, err)
		case err == nil:
			anyValid = true
		}
		if ok {
			a.events = append(a.events, e)
		}
	}
	if err := lines.Err(); err != nil || anyValid {
		return err
	}
	return parseErr // no line is valid, so this is not an audit log
}

// parseAuditEvent parses an audit event. ok is false if the event changed nothing.
func parseAuditEvent(line []byte) (e auditEvent, ok bool, err error) {
	var event struct {
		Class    int    `json:"class_uid"`
		Activity int    `json:"activity_id"`
		Outcome  string `json:"status_code"`
		Time     int64  `json:"time"`
		Actor    struct {
			User struct {
				UID string `json:"uid"`
			} `json:"user"`
			Client string `json:"app_name"`
		} `json:"actor"`
		API struct {
			Operation string `json:"operation"`
		} `json:"api"`
		Resources []struct{ Type, Name string } `json:"resources"`
		Source    struct {
			IP      string   `json:"ip"`
			Brokers []string `json:"intermediate_ips"`
		} `json:"src_endpoint"`
	}
	const (
		requests = 6003 // OCSF class API Activity
		reads    = 2    // OCSF activity Read
	)
	if err := jsondoc.Decode(line, &event); err != nil {
		return e, false, err
	}
	if event.Class != requests || event.Activity == reads || event.Outcome == "denied" {
		return e, false, nil
	}
	e.Author = Author{
		Principal: event.Actor.User.UID, Client: event.Source.IP, Forwarder: strings.Join(event.Source.Brokers, ","),
		ClientID: event.Actor.Client, Request: event.API.Operation, TimeMs: event.Time,
	}
	e.failed = event.Outcome == "failed"
	for _, r := range event.Resources {
		e.resources = append(e.resources, resourceName{strings.ReplaceAll(strings.ToLower(r.Type), "_", "-"), r.Name})
	}
	return e, true, nil
}

// Of returns the author of a change: the client that requested a change to the same resource at about the same time. It returns nil if no audit event
// matches.
func (a *Authors) Of(c *Change) *Author {
	if c.about.kind == "" {
		return nil
	}
	first, _ := slices.BinarySearchFunc(a.events, c.TimeMs-auditWindowBeforeMs, func(e auditEvent, ms int64) int { return cmp.Compare(e.TimeMs, ms) })
	var best *auditEvent
	for i := first; i < len(a.events) && a.events[i].TimeMs <= c.TimeMs+auditWindowAfterMs; i++ {
		if e := &a.events[i]; slices.Contains(e.resources, c.about) && e.better(best, c.TimeMs) {
			best = e
		}
	}
	if best == nil {
		return nil
	}
	return &best.Author
}

func distance(a, b int64) int64 { return max(a-b, b-a) }
