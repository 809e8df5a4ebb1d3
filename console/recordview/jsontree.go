package recordview

import (
	"encoding/json"
	"iter"
	"strings"

	"kvorum/console/markup"
	"kvorum/internal/bounded/jsondoc"
)

const (
	// maxTreeDepth is the number of levels that are formatted. Deeper values are shown as text. The first openDepth levels start expanded.
	maxTreeDepth, openDepth = 16, 4
	// maxTreeNodes and maxTreeBytes limit the values and the text in a tree, and maxTokenBytes limits one value.
	maxTreeNodes, maxTreeBytes, maxTokenBytes = 2000, 256 << 10, 8 << 10
	// maxFormattedBytes is the size of the largest text that is formatted, because each level of a tree holds a copy of its part.
	maxFormattedBytes = 4 << 20
)

// jsonTree renders a JSON object or array with collapsible levels, or returns nil if text is neither or is too large. It shows every token as
// it is written, so large integers, escapes, duplicate names and the order of members are unchanged.
func jsonTree(text string) markup.Part {
	text = strings.Trim(text, jsonSpace)
	if len(text) > maxFormattedBytes || !isContainer(text) || !json.Valid([]byte(text)) {
		return nil
	}
	t := &treeBudget{maxTreeNodes, maxTreeBytes}
	return markup.El("div", markup.Class("json"), t.node(nil, text, 0))
}

const jsonSpace = " \t\r\n"

func isContainer(text string) bool {
	return strings.HasPrefix(text, "{") || strings.HasPrefix(text, "[")
}

// treeBudget is what a tree may still show.
type treeBudget struct{ nodes, bytes int }

// node renders a valid JSON value after its label.
func (t *treeBudget) node(label markup.Part, text string, depth int) markup.Part {
	t.nodes--
	if !isContainer(text) || depth >= maxTreeDepth {
		return markup.El("div", label, t.token(classOf(text), text))
	}
	var children markup.Parts
	members, shown := int64(0), int64(0)
	for name, value := range membersOf(text) {
		if members++; t.nodes <= 0 || t.bytes <= 0 {
			continue
		}
		var childLabel markup.Part
		if name != "" {
			childLabel = markup.Parts{t.token("name", name), markup.Text(": ")}
		}
		children, shown = append(children, t.node(childLabel, value, depth+1)), shown+1
	}
	opening, closing, size := text[:1], text[len(text)-1:], counted(members, "item", "items")
	if members == 0 {
		return markup.El("div", label, markup.Text(opening+closing))
	}
	if opening == "{" {
		size = counted(members, "field", "fields")
	}
	if shown < members {
		children = append(children, markup.El("div", markup.Class("quiet"), markup.Text("… "+counted(members-shown, "more is", "more are")+" in the download")))
	}
	var expanded markup.Part
	if depth < openDepth {
		expanded = markup.A("open", "")
	}
	return markup.El("details", expanded,
		markup.El("summary", label, markup.Text(opening), markup.El("span", markup.Class("folded"), markup.Text(" "+size+" "+closing))),
		markup.El("div", markup.Class("members"), children), markup.Text(closing))
}

func (t *treeBudget) token(class, text string) markup.Part {
	text = truncate(text, maxTokenBytes)
	t.bytes -= len(text)
	return markup.El("span", markup.Class("json-"+class), markup.Text(text))
}

func classOf(token string) string {
	switch token[0] {
	case '"':
		return "string"
	case 't', 'f', 'n', '{', '[':
		return "literal"
	}
	return "number"
}

// membersOf iterates over a valid JSON object or array. It yields the source text of each name and value. The names in an array are empty.
func membersOf(text string) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		d := jsondoc.Large().NewDecoder([]byte(text))
		_, err := d.Token()
		for err == nil && d.More() {
			name := ""
			if text[0] == '{' {
				start := d.InputOffset()
				if _, err = d.Token(); err != nil {
					return
				}
				name = strings.TrimLeft(text[start:d.InputOffset()], ","+jsonSpace)
			}
			var value json.RawMessage
			if err = d.Decode(&value); err != nil || !yield(name, string(value)) {
				return
			}
		}
	}
}
