package declared

import (
	"errors"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"kvorum/internal/jsonfile"
)

// Source is an input file.
type Source struct{ Name, Text string }

// MaxBytes is the maximum size of a file. Parsed nodes use up to 100 times the file size in memory. A file of 10,000 topics with a few configs each
// is about 2 MB.
const MaxBytes = 8 << 20

// Read parses the files into one desired state. Declarations in different files must not conflict. The error is of type FileErrors. lookup resolves the
// environment variables that topicctl files can refer to.
func Read(sources []Source, lookup func(string) (string, bool)) (*Desired, error) {
	d, errs := &Desired{Unmanaged: Unmanaged{Topics: map[string]bool{}, Users: map[string]bool{}}}, FileErrors{}
	for _, s := range sources {
		if len(s.Text) > MaxBytes {
			errs = append(errs, Mistake{Place{File: s.Name}, "the file exceeds the limit of 8 MiB: split it into several files"})
			continue
		}
		r := &reader{file: s.Name, left: maxVisits, mistakes: &errs, out: d, normalized: map[string]string{}, skipped: map[*yaml.Node]bool{}}
		r.documents(s.Text, lookup)
	}
	d.checkDuplicates(&errs)
	return d, errs.err()
}

// documents reads the YAML documents of a file and stops at the first syntax error.
func (r *reader) documents(text string, lookup func(string) (string, bool)) {
	decoder := yaml.NewDecoder(strings.NewReader(text))
	for empty := true; ; {
		var n yaml.Node
		err := decoder.Decode(&n)
		if errors.Is(err, io.EOF) {
			if empty {
				r.note(&yaml.Node{}, "the file is empty")
				r.gap(&yaml.Node{}, ScopeAll, "the file declares nothing: restore its content, or remove the file")
			}
			return
		}
		if err != nil {
			*r.mistakes = append(*r.mistakes, syntaxError(r.file, text, err))
			return
		}
		if len(n.Content) > 0 && !isNull(n.Content[0]) && !isHelmPreamble(n.Content[0]) {
			empty = false
			r.document(n.Content[0], lookup)
		}
	}
}

// document detects the format of a document and reads it.
func (r *reader) document(n *yaml.Node, lookup func(string) (string, bool)) {
	r.inKubernetes = isKubernetes(n)
	switch top := r.mapping(n, "the file"); {
	case !isNull(top.get("apiVersion")) && !isNull(top.get("kind")):
		r.kubernetes(top)
	case !isNull(top.get("meta")) && !isNull(top.get("spec")):
		r.lookup = lookup
		r.topicctl(top)
		r.lookup = nil
	default:
		r.native(top)
	}
}

// sections are the top-level fields of kvorum's own format.
func (r *reader) sections() []field {
	section := func(scope Scope, names string, read func(*yaml.Node)) field {
		f := newField(names, nil)
		f.null = true
		f.read = func(n *yaml.Node) {
			if isEmpty(n) {
				r.gap(n, scope, "%s is empty: restore its content, or remove the field", f.names[0])
				return
			}
			read(n)
		}
		return f
	}
	return []field{
		section(ScopeTopics, "topics topic", r.topics), section(ScopeUsers, "users user", r.users),
		section(ScopeUsers, "acls acl", func(n *yaml.Node) { r.acls(n) }), section(ScopeUsers, "quotas quota", r.quotas), newField("owns", r.owns),
		section(ScopeGuardrails, "guardrails guardrail", r.guardrails),
	}
}

// isSection reports whether a top-level key belongs to kvorum's own format.
func (r *reader) isSection(key string) bool {
	key = normalizeName(key)
	return slices.ContainsFunc(r.sections(), func(f field) bool { return slices.Contains(f.names, key) })
}

// native reads a document in kvorum's own format. A section is always read, also if it has an anchor.
func (r *reader) native(top mapping) {
	if len(top.entries) == 0 {
		r.gap(top.node, ScopeAll, "the document declares nothing: restore its content, or remove it")
	}
	rest := &yaml.Node{Kind: yaml.MappingNode, Line: top.node.Line}
	for _, e := range top.entries {
		switch {
		case r.isTemplate(top, e):
		case e.value.Anchor != "" && !r.isSection(e.key.Value):
			r.gap(e.key, ScopeAll, "the field %[1]s is skipped, and no alias refers to it: check its spelling, or rename it to x-%[1]s", e.key.Value)
		default:
			rest.Content = append(rest.Content, e.key, e.value)
		}
	}
	r.object(rest, "the file", r.sections()...)
}

// isTemplate reports whether a top-level field exists only for aliases to refer to. Either its name starts with x-, as in Compose
// files, or it has an anchor and an alias in another field uses its content.
func (r *reader) isTemplate(top mapping, e entry) bool {
	if strings.HasPrefix(e.key.Value, "x-") {
		return true
	}
	if e.value.Anchor == "" || r.isSection(e.key.Value) {
		return false
	}
	content := map[*yaml.Node]bool{}
	anyNode(e.value, func(n *yaml.Node) bool {
		content[n] = true
		return false
	})
	return anyNode(top.node, func(n *yaml.Node) bool { return n.Kind == yaml.AliasNode && content[n.Alias] && !content[n] })
}

var yamlError = regexp.MustCompile(`^yaml: (?:line (\d+): )?(.*)$`)

// jsonStart matches the start of a JSON object.
var jsonStart = regexp.MustCompile(`^\s*\{\s*"`)

// syntaxError converts a YAML parser error to an error with a line number, and explains the common causes.
func syntaxError(file, text string, err error) Mistake {
	if jsonStart.MatchString(text) && !strings.Contains(text, "\n---") { // The YAML parser would report the wrong line, or blame a tab.
		if line, reason := jsonfile.SyntaxError([]byte(text)); line > 0 {
			return Mistake{Place{file, line}, "invalid JSON: " + reason}
		}
	}
	m := Mistake{Place{File: file}, err.Error()}
	parts := yamlError.FindStringSubmatch(err.Error())
	if parts == nil {
		return m
	}
	m.Line, _ = strconv.Atoi(parts[1]) // 0 if the error has no line number
	m.Text = "invalid YAML: " + parts[2]
	if _, name, ok := strings.Cut(parts[2], "unknown anchor '"); ok && m.Line == 0 {
		before, _, _ := strings.Cut(text, "*"+strings.TrimSuffix(name, "' referenced"))
		m.Line = 1 + strings.Count(before, "\n")
	}
	m.Line = max(m.Line, 1) // The parser omits the number for the first line.
	if lines := strings.Split(text, "\n"); m.Line <= len(lines) {
		// The parser reports either the offending line or an adjacent one.
		for i := max(0, m.Line-2); i < min(m.Line+1, len(lines)); i++ {
			if indent := lines[i][:len(lines[i])-len(strings.TrimLeft(lines[i], " \t"))]; strings.Contains(indent, "\t") {
				return Mistake{Place{file, i + 1}, "this line is indented with a tab, which YAML does not allow: use spaces"}
			}
			if strings.Contains(lines[i], "\u00a0") {
				return Mistake{Place{file, i + 1}, "this line has a no-break space, which YAML does not treat as whitespace: replace it with a space"}
			}
		}
	}
	return m
}

// checkDuplicates reports the topics, users, guardrails and quota limits that are declared more than once.
func (d *Desired) checkDuplicates(errs *FileErrors) {
	topics := map[string]Place{}
	for _, t := range d.Topics {
		first, exists := topics[t.Name]
		if exists {
			*errs = append(*errs, duplicateError(t.At, "topic "+t.Name, first))
			continue
		}
		topics[t.Name] = t.At
	}
	users := map[string]Place{}
	for _, u := range d.Users {
		if first, exists := users[u.Name]; exists {
			*errs = append(*errs, duplicateError(u.At, "user "+u.Name, first))
			continue
		}
		users[u.Name] = u.At
	}
	guardrails := map[string]Place{}
	for _, g := range d.Guardrails {
		if first, exists := guardrails[g.Rule.Name]; exists {
			*errs = append(*errs, duplicateError(g.At, "guardrail "+g.Rule.Name, first))
			continue
		}
		guardrails[g.Rule.Name] = g.At
	}
	type limit struct {
		QuotaEntity
		key string
	}
	quotas := map[limit]Place{}
	for _, q := range d.Quotas {
		for _, key := range slices.Sorted(maps.Keys(q.Limits)) {
			at := limit{q.QuotaEntity, key}
			if first, exists := quotas[at]; exists {
				*errs = append(*errs, duplicateError(q.At, key+" of this quota", first))
				continue
			}
			quotas[at] = q.At
		}
	}
}

func duplicateError(at Place, what string, first Place) Mistake {
	where := "line " + strconv.Itoa(first.Line)
	if first.File != at.File {
		where = first.File + ":" + strconv.Itoa(first.Line)
	}
	return Mistake{at, what + " is declared twice, first at " + where}
}
