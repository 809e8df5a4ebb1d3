package principal

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// LocalRules holds sasl.kerberos.principal.to.local.rules, which map Kerberos principals to user names. Create it with ParseLocalRules.
type LocalRules []localRule

// localRule applies to principals with the given number of components. If parts is 0, it is the DEFAULT rule, which maps a principal in the default
// realm to its first component.
type localRule struct {
	text        string
	realm       string // default realm
	parts       int
	format      string // template for the name; $0 is the realm, and $1 and $2 are the components
	match       *rule  // nil matches every name
	change      *rule  // nil means no substitution
	all         bool   // replace every match, not only the first
	convertCase func(string) string
}

var (
	localForm = regexp.MustCompile(`^RULE:\[(\d+):([^\]]*)\](\(([^)]*)\))?(s/([^/]*)/([^/]*)/(g)?)?/?([LU])?$`)
	localPart = regexp.MustCompile(`\$(\d*)`)
)

// ParseLocalRules parses the rules like KerberosShortNamer. Each rule is DEFAULT or
//
//	RULE:[parts:format](pattern)s/pattern/replacement/g/L
//
// Only the part in square brackets is required. L converts the result to lower case, and U to upper case.
func ParseLocalRules(texts []string, realm string) (LocalRules, error) {
	var rules LocalRules
	for _, text := range texts {
		r := localRule{text: text, realm: realm, convertCase: func(s string) string { return s }}
		if text != "DEFAULT" {
			if err := r.parse(); err != nil {
				return nil, fmt.Errorf("%q: %w", text, err)
			}
		}
		rules = append(rules, r)
	}
	return rules, nil
}

func (r *localRule) parse() error {
	f := localForm.FindStringSubmatch(r.text)
	if f == nil {
		return errors.New("invalid rule: expected DEFAULT or RULE:[1:$1](pattern)s/pattern/replacement/")
	}
	if r.parts, _ = strconv.Atoi(f[1]); r.parts < 1 || r.parts > 2 {
		return errors.New("number of principal components must be 1 or 2")
	}
	r.format = f[2]
	for _, part := range localPart.FindAllStringSubmatch(r.format, -1) {
		if n, err := strconv.Atoi(part[1]); err != nil || n > r.parts {
			return fmt.Errorf("invalid reference %s: must be between $0 and $%d", part[0], r.parts)
		}
	}
	match, err := compile(f[4], "")
	change, wrong := compile(f[6], f[7])
	if err := errors.Join(err, wrong); err != nil {
		return err
	}
	if f[3] != "" {
		r.match = &match
	}
	if f[5] != "" {
		r.change = &change
	}
	r.all = f[8] != ""
	switch f[9] {
	case "L":
		r.convertCase = strings.ToLower
	case "U":
		r.convertCase = strings.ToUpper
	}
	return nil
}

// Name maps a principal to a user name with the first matching rule. parts is either a user, or a service and its host.
func (rules LocalRules) Name(parts []string, realm string) (string, error) {
	principal := strings.Join(parts, "/") + "@" + realm
	if len(parts) > 2 || strings.Count(principal, "/") >= len(parts) || strings.Count(principal, "@") > 1 {
		return "", fmt.Errorf("the principal %s has too many components, expected at most name/host@REALM", principal)
	}
	for i := range rules {
		name, matches := rules[i].apply(parts, realm)
		switch {
		case !matches:
		case name == "" || strings.ContainsAny(name, "/@"):
			return "", fmt.Errorf("the rule %s produces the invalid user name %q for the principal %s", rules[i].text, name, principal)
		default:
			return rules[i].convertCase(name), nil
		}
	}
	return "", fmt.Errorf("no rule in sasl.kerberos.principal.to.local.rules matches the principal %s", principal)
}

func (r *localRule) apply(parts []string, realm string) (name string, matches bool) {
	if r.parts == 0 {
		return parts[0], realm == r.realm
	}
	if r.parts != len(parts) {
		return "", false
	}
	base := localPart.ReplaceAllStringFunc(r.format, func(part string) string {
		if n, _ := strconv.Atoi(part[1:]); n > 0 { // validated by parse
			return parts[n-1]
		}
		return realm
	})
	switch {
	case r.match != nil && !r.match.whole.MatchString(base):
		return "", false
	case r.change == nil:
		return base, true
	case r.all:
		return r.change.replaceAll(base), true
	}
	return r.change.replaceFirst(base), true
}
