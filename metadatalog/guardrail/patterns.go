package guardrail

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"kvorum/internal/bounded/regex"
)

const (
	// userPlaceholder stands for the name of the principal in an allowed name.
	userPlaceholder = "{user}"
	// maxInstructions limits a compiled regular expression further, because the controller matches every allowed name against each new topic. It
	// cannot be raised: a controller of release 0.10.0 would not enforce a rule that exceeds it.
	maxInstructions = 1000
)

// glob is a pattern, split at each *.
type glob []string

func (g glob) match(text string) bool {
	if len(g) == 1 {
		return text == g[0]
	}
	text, ok := strings.CutPrefix(text, g[0])
	for _, part := range g[1 : len(g)-1] {
		if !ok {
			break
		}
		_, text, ok = strings.Cut(text, part)
	}
	return ok && strings.HasSuffix(text, g[len(g)-1])
}

type globs []glob

func (all globs) match(text string) bool {
	return slices.ContainsFunc(all, func(g glob) bool { return g.match(text) })
}

var topicPattern = regexp.MustCompile(`^[a-zA-Z0-9._*-]+$`)

// checkPatterns validates what all lists of patterns have in common, and returns a copy that is nil if the list is empty.
func checkPatterns(field string, patterns []string) ([]string, error) {
	if len(patterns) > maxListItems {
		return nil, fmt.Errorf("%s has %d patterns, but the limit is %d", field, len(patterns), maxListItems)
	}
	for _, p := range patterns {
		if p == "" {
			return nil, fmt.Errorf("%s has an empty pattern", field)
		}
		if err := checkText("a pattern in "+field, p); err != nil {
			return nil, err
		}
	}
	return append([]string(nil), patterns...), nil
}

func (c *compiled) compileSelectors() (err error) {
	for _, s := range []struct {
		field     string
		patterns  *[]string
		to        *globs
		principal bool
	}{
		{"topics", &c.Topics, &c.topics, false}, {"except_topics", &c.ExceptTopics, &c.exceptTopics, false},
		{"principals", &c.Principals, &c.principals, true}, {"except_principals", &c.ExceptPrincipals, &c.exceptPrincipals, true},
	} {
		patterns := slices.Clone(*s.patterns)
		for i, p := range patterns {
			if s.principal && p != "" && p != "*" {
				patterns[i] = withPrincipalType(p)
			}
		}
		if *s.patterns, err = checkPatterns(s.field, patterns); err != nil {
			return err
		}
		for _, p := range patterns {
			if !s.principal && !topicPattern.MatchString(p) {
				return fmt.Errorf("pattern %q in %s matches no topic: use letters, digits, '.', '_', '-' and *", p, s.field)
			}
			*s.to = append(*s.to, strings.Split(p, "*"))
		}
	}
	return nil
}

// withPrincipalType returns a principal as "Type:name". A bare name is a user.
func withPrincipalType(principal string) string {
	if kind, name, typed := strings.Cut(principal, ":"); typed && !strings.EqualFold(kind, "User") {
		return principal
	} else if typed {
		principal = name
	}
	return "User:" + principal
}

// namePattern is an allowed name, which is either a regular expression or a glob.
type namePattern struct {
	regexp  *regexp.Regexp
	glob    glob
	hasUser bool
}

func (c *compiled) compileNames() (err error) {
	if c.AllowedNames, err = checkPatterns("allowed_names", c.AllowedNames); err != nil {
		return err
	}
	for _, p := range c.AllowedNames {
		name := namePattern{glob: strings.Split(p, "*"), hasUser: strings.Contains(p, userPlaceholder)}
		switch {
		case len(p) < 3 || p[0] != '/' || p[len(p)-1] != '/':
			if !topicPattern.MatchString(strings.ReplaceAll(p, userPlaceholder, "x")) {
				return fmt.Errorf("pattern %q in allowed_names matches no topic: use letters, digits, '.', '_', '-', * and %s, or a /regular expression/",
					p, userPlaceholder)
			}
		case name.hasUser:
			return fmt.Errorf("pattern %q in allowed_names: a regular expression cannot contain %s", p, userPlaceholder)
		default:
			if name.regexp, err = compileRegexp(p[1 : len(p)-1]); err != nil {
				return fmt.Errorf("pattern %q in allowed_names: %w", p, err)
			}
		}
		c.names = append(c.names, name)
	}
	return nil
}

func compileRegexp(text string) (*regexp.Regexp, error) {
	parsed, err := regex.Remote.Parse(text)
	if err != nil {
		return nil, err
	}
	if program, err := syntax.Compile(parsed.Simplify()); err != nil || len(program.Inst) > maxInstructions {
		return nil, regex.ErrTooManyRepeats
	}
	return regex.Remote.CompileWhole(text)
}

func (c *compiled) namesDependOnUser() bool {
	return slices.ContainsFunc(c.names, func(p namePattern) bool { return p.hasUser })
}

// allowsName reports whether a principal may create a topic with this name. The name of the principal is matched literally, even if it contains *.
func (c *compiled) allowsName(topic, principal string) bool {
	return len(c.names) == 0 || slices.ContainsFunc(c.names, func(p namePattern) bool {
		if p.regexp != nil {
			return p.regexp.MatchString(topic)
		}
		if !p.hasUser {
			return p.glob.match(topic)
		}
		own := make(glob, len(p.glob))
		for i, part := range p.glob {
			own[i] = forUser(part, principal)
		}
		return own.match(topic)
	})
}

func forUser(pattern, principal string) string {
	_, user, _ := strings.Cut(principal, ":")
	return strings.ReplaceAll(pattern, userPlaceholder, user)
}
