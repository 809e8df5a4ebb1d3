package editlog

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// The first edit of a file is its header, whose value is the format version and the ID.
const (
	headerKey = "kvorum"
	version   = "1"
)

// ErrVersion means that a later release wrote the file.
var ErrVersion = errors.New("the file has a format that this release cannot read; install the release that wrote it")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// edit sets an entry, or removes it if the value is empty.
type edit struct {
	sequence uint64
	// durable is a sequence number that was durable when the edit became readable. It tells corruption from a torn write.
	durable    uint64
	key, value string
}

func (e edit) appendTo(dst []byte) []byte {
	body := fmt.Appendf(nil, "%d %d %s %s", e.sequence, e.durable, e.key, e.value)
	return fmt.Appendf(dst, "%08x %s\n", crc32.Checksum(body, castagnoli), body)
}

// parseEdit returns false for any line that appendTo did not produce.
func parseEdit(line []byte) (edit, bool) {
	line, complete := bytes.CutSuffix(line, []byte("\n"))
	sum, body, _ := bytes.Cut(line, []byte(" "))
	if !complete || string(sum) != fmt.Sprintf("%08x", crc32.Checksum(body, castagnoli)) {
		return edit{}, false
	}
	fields := strings.SplitN(string(body), " ", 4)
	if len(fields) < 4 {
		return edit{}, false
	}
	sequence, badSequence := strconv.ParseUint(fields[0], 10, 64)
	durable, badDurable := strconv.ParseUint(fields[1], 10, 64)
	return edit{sequence, durable, fields[2], fields[3]}, badSequence == nil && badDurable == nil
}

// A file starts with a stamp, which is overwritten after each fsync with the last sequence number that it has covered. No later edit has to vouch for the last
// ones, so damage to them cannot pass for a torn write. An invalid stamp may itself be a torn write, and only proves nothing.
func stamp(durable uint64) []byte {
	return edit{key: "durable", value: fmt.Sprintf("%020d", durable)}.appendTo(nil)
}

var stampBytes = len(stamp(0))

func header(id ID) string { return fmt.Sprintf("%s %d", version, id) }

// content is the fold of a file.
type content struct {
	condition Condition
	// entries is the result of the edits up to the first invalid one. In a damaged file, it includes the later valid edits too.
	entries map[string]string
	// last is the position of the last edit before the first invalid one, end is where it ends, and edits is the number of edits up to it.
	last  Position
	end   int64
	edits int
	// durable is the highest sequence number that is known to have been durable.
	durable uint64
	// torn is true if something other than zeros follows end.
	torn bool
}

// fold applies the edits of a file. An invalid edit is a torn write unless the stamp, a later edit or expected shows that it had been durable.
func fold(data []byte, expected Position) (content, error) {
	c := content{entries: map[string]string{}, end: int64(min(stampBytes, len(data)))}
	if e, valid := parseEdit(data[:c.end]); valid {
		c.durable, _ = strconv.ParseUint(e.value, 10, 64)
	}
	var later []edit
	for line := range bytes.Lines(bytes.TrimRight(data[c.end:], "\x00")) {
		e, valid := parseEdit(line)
		if valid {
			c.durable = max(c.durable, e.durable)
		}
		follows := c.edits == 0 && e.key == headerKey || c.edits > 0 && e.sequence == c.last.Sequence+1
		if c.torn = c.torn || !valid || !follows; c.torn {
			if valid {
				later = append(later, e)
			}
			continue
		}
		if err := c.apply(e); err != nil {
			return content{}, err
		}
		c.last.Sequence = e.sequence
		c.end += int64(len(line))
		c.edits++
	}
	if c.edits == 0 || c.last.ID == expected.ID {
		c.durable = max(c.durable, expected.Sequence)
	}
	switch {
	case c.durable > c.last.Sequence:
		c.condition = Damaged
		for _, e := range later {
			if err := c.apply(e); err != nil {
				return content{}, err
			}
		}
	case c.edits > 0:
		c.condition = Intact
	}
	return c, nil
}

func (c *content) apply(e edit) error {
	switch {
	case e.key == headerKey:
		found, id, _ := strings.Cut(e.value, " ")
		n, err := strconv.ParseUint(id, 10, 64)
		if found != version || err != nil {
			return ErrVersion
		}
		c.last.ID = ID(n)
	case e.value == "":
		delete(c.entries, e.key)
	default:
		c.entries[e.key] = e.value
	}
	return nil
}
