package changetext

import "strings"

// Line is one sentence of a Diff, with the path that it concerns.
type Line struct {
	Path string `json:"path"`
	Text string `json:"text"`
}

// Diff describes the differences between two metadata trees. A created or deleted topic takes one line, however many partitions it has.
type Diff struct {
	format Formatter
	limit  int
	lines  []Line
	// topic is the created or deleted topic of the last line, if any.
	topic *topicCreation
	verb  string
}

// NewDiff returns a Diff of at most limit lines.
func NewDiff(limit int, format Formatter) *Diff {
	return &Diff{format: format, limit: limit, lines: []Line{}}
}

// Add adds the next difference, in tree order: a topic's ID precedes its partitions. It returns false if the difference does not fit.
func (d *Diff) Add(path string, before, after *string) bool {
	at, action := locate(path), verb(before, after, "created", "deleted and created again", "deleted")
	if d.topic != nil && strings.HasPrefix(path, d.topic.path+"/") && action == d.verb {
		d.topic.partitions++
		d.lines[len(d.lines)-1].Text = topicSentence(at[1], action, d.topic.partitions)
		return true
	}
	if len(d.lines) == d.limit {
		return false
	}
	d.topic = nil
	if !at.is("topics", 3) || at[2] != "id" {
		d.lines = append(d.lines, Line{path, describe(d.format, path, before, after)})
		return true
	}
	path = strings.TrimSuffix(path, "/id")
	d.lines = append(d.lines, Line{path, topicSentence(at[1], action, 0)})
	if before == nil || after == nil { // The partitions of a recreated topic that happen to be equal are not differences, so they cannot be counted.
		d.topic, d.verb = &topicCreation{path: path}, action
	}
	return true
}

// Lines returns the sentences.
func (d *Diff) Lines() []Line { return d.lines }
