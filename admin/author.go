package admin

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"kvorum/internal/sorting"
)

// Author is who has asked for a change.
type Author struct {
	Principal string `json:"principal"`           // Type:name
	Client    string `json:"client"`              // the address
	Forwarder string `json:"forwarder,omitempty"` // that of the broker that has passed the request on
	ClientID  string `json:"client_id,omitempty"`
	Request   string `json:"request"`
	TimeMs    int64  `json:"time_ms"` // when it was answered
}

// Authors are the changes of nodes' audit files (docs/operate/audit.md).
type Authors struct {
	events []authored // by time
}

type authored struct {
	Author
	resources []resourceName
	failed    bool // for one of them at least
}

// better reports whether this is rather the author of a change than another: who was refused may have changed nothing.
func (a *authored) better(than *authored, ms int64) bool {
	if than == nil || a.failed != than.failed {
		return than == nil || than.failed
	}
	return distance(a.TimeMs, ms) < distance(than.TimeMs, ms)
}

const (
	// Controllers answer when a change is committed and brokers have it, after a second at most.
	// The rest is for clocks that differ and busy machines.
	answeredAfterMs, answeredBeforeMs = 10_000, 1_000
	// maxAuditLine bounds a line: those of kvorum's have 8 KiB at most.
	maxAuditLine = 1 << 20
)

// ReadAuthors reads audit files of all nodes. Lines of which a power cut has left a part are passed over.
func ReadAuthors(files []string) (*Authors, error) {
	a := new(Authors)
	for _, path := range files {
		if err := a.read(path); err != nil {
			return nil, fmt.Errorf("read the audit %s: %w", path, err)
		}
	}
	sorting.Stably(a.events, func(x, y authored) int { return cmp.Compare(x.TimeMs, y.TimeMs) })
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
	var damage error
	whole := false
	for number := 1; lines.Scan(); number++ {
		e, ok, err := parseAuthored(lines.Bytes())
		switch {
		case err != nil && damage == nil:
			damage = fmt.Errorf("line %d: %w", number, err)
		case err == nil:
			whole = true
		}
		if ok {
			a.events = append(a.events, e)
		}
	}
	if err := lines.Err(); err != nil || whole {
		return err
	}
	return damage // it is no audit
}

// parseAuthored reads an event; ok is false for what changed nothing.
func parseAuthored(line []byte) (e authored, ok bool, err error) {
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
		requests = 6003 // OCSF's class of API activity
		reads    = 2    // its activity of those that only read
	)
	if err := json.Unmarshal(line, &event); err != nil {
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

// Of is who has asked for a change: whoever asked for one of the same resource at that time. It
// is nil where nobody is known.
func (a *Authors) Of(c *Change) *Author {
	if c.about.kind == "" {
		return nil
	}
	first, _ := slices.BinarySearchFunc(a.events, c.TimeMs-answeredBeforeMs, func(e authored, ms int64) int { return cmp.Compare(e.TimeMs, ms) })
	var best *authored
	for i := first; i < len(a.events) && a.events[i].TimeMs <= c.TimeMs+answeredAfterMs; i++ {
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
