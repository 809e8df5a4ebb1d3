package lint

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

var (
	// link matches the target of a Markdown link. Targets with spaces or parentheses, as in code inside tables, do not match.
	link = regexp.MustCompile(`\]\(([^()\s]+)\)`)
	// mention matches a reference to a documentation page or heading in code, scripts and error messages.
	mention = regexp.MustCompile(`\bdocs/[A-Za-z0-9_/-]+\.md\b(?:#[a-z0-9_-]+)?`)
	heading = regexp.MustCompile(`^#+ +(.+)$`)
)

// Links checks every link between the repository's documents, including the heading, and every mention of a document in code and scripts. User-facing
// messages refer to pages too, and must be updated when a page moves.
func Links(root fs.FS) ([]Violation, error) {
	var found []Violation
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if base := path.Base(name); entry.IsDir() && (base == "testdata" || base == ".git" || base == ".cache") {
			return fs.SkipDir
		}
		if entry.IsDir() || !namesDocuments(name) {
			return nil
		}
		text, err := fs.ReadFile(root, name)
		if err != nil {
			return fmt.Errorf("read %s: %w", name, err)
		}
		found = append(found, follow(root, name, string(text))...)
		return nil
	})
	return found, err
}

func namesDocuments(file string) bool {
	return slices.Contains([]string{".md", ".go", ".yml", ".yaml"}, path.Ext(file)) || path.Dir(file) == ".ci" || file == "Makefile"
}

// follow returns the broken links and mentions in a file.
func follow(root fs.FS, file, text string) []Violation {
	var found []Violation
	for i, line := range strings.Split(text, "\n") {
		if !strings.Contains(line, "docs/") && !strings.Contains(line, "](") {
			continue // The regular expressions are slow, and match no other line.
		}
		dead := func(target, why string) {
			found = append(found, Violation{File: file, Line: i + 1, Rule: "links", Text: target + ": " + why})
		}
		for _, place := range mention.FindAllString(line, -1) {
			page, anchor, _ := strings.Cut(place, "#")
			if _, err := fs.Stat(root, page); err != nil {
				dead(place, "page not found")
			} else if anchor != "" && !hasHeading(root, page, anchor) {
				dead(place, "heading not found")
			}
		}
		if path.Ext(file) != ".md" {
			continue
		}
		for _, m := range link.FindAllStringSubmatch(line, -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			to, anchor, _ := strings.Cut(m[1], "#")
			page := file
			if to != "" {
				page = path.Join(path.Dir(file), to)
			}
			target, err := fs.Stat(root, page)
			switch {
			case err != nil:
				dead(m[1], "file not found")
			case anchor != "" && !target.IsDir() && !hasHeading(root, page, anchor):
				dead(m[1], "heading not found")
			}
		}
	}
	return found
}

func hasHeading(root fs.FS, page, anchor string) bool {
	text, err := fs.ReadFile(root, page)
	if err != nil {
		return false
	}
	for line := range strings.SplitSeq(string(text), "\n") {
		if !strings.HasPrefix(line, "#") {
			continue
		}
		if m := heading.FindStringSubmatch(line); m != nil && anchorOf(m[1]) == anchor {
			return true
		}
	}
	return false
}

// anchorOf returns the anchor that GitHub and most other renderers generate for a heading: lower case, with hyphens for spaces and without
// punctuation.
func anchorOf(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
			return unicode.ToLower(r)
		}
		return -1
	}, heading)
}
