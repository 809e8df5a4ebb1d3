package main

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
)

// patternCase is a command line in which PATTERN stands for a pattern. Each case runs with both the glob prod-* and the regular expression prod-.*.
type patternCase struct {
	command, args string
	regex         bool
	// shows is printed for the correct syntax, and none for the other one.
	shows, none string
}

func patternCases() []patternCase {
	const selected, noTopic = "selects 2 topics: prod-a prod-b", "selects no topic"
	cases := []patternCase{
		{"topic list", "PATTERN", false, "prod-b", noTopic},
		{"topic list", "--regex PATTERN", true, "prod-b", noTopic},
		{"topic describe", "PATTERN", false, "prod-b", "no topic matches"},
		{"topic describe", "--regex PATTERN", true, "prod-b", "no topic matches"},
		{"topic delete", "PATTERN --dry-run", false, "prod-b", "no topic matches"},
		{"topic delete", "--regex PATTERN --dry-run", true, "prod-b", "no topic matches"},
		{"topic consume", "PATTERN -o :end", false, selected, noTopic},
		{"topic consume", "--regex PATTERN -o :end", true, selected, noTopic},
		{"topic consume", "prod-a -o :end --filter value~^PATTERN$", true, "prod-record", "selected no record"},
		{"partitions list", "--topics PATTERN", false, "prod-b", "no topic matches"},
		{"export", "PATTERN", false, "prod-b", noTopic},
		{"group offset-delete", "prod-group --topic PATTERN --dry-run", false, "prod-a", "no committed offsets"},
		{"guardrail set", "g --protect-deletion --topics PATTERN", false, selected, noTopic},
		{"guardrail set", "h --protect-deletion --dry-run --except-topics PATTERN", false, selected, noTopic},
		{"guardrail set", "h --dry-run --allow-name PATTERN", false, selected, noTopic},
		{"guardrail set", "h --dry-run --allow-name /PATTERN/", true, selected, noTopic},
		{"guardrail set", "h --protect-deletion --dry-run --principal PATTERN", false, "User:prod-app", "selects no known principal"},
		{"guardrail set", "h --protect-deletion --dry-run --except-principal PATTERN", false, "User:prod-app", "selects no known principal"},
		{"acl create", "--allow User:a --operation read --dry-run topic:PATTERN", false, selected, noTopic},
		{"acl create", "--allow User:a --operation read --dry-run group:PATTERN", false, "1 group: prod-group", "selects no group"},
		{"acl list", "transactional-id:PATTERN", false, "User:prod-app", "no matching ACLs"},
		{"acl delete", "transactional-id:PATTERN --dry-run", false, "User:prod-app", "no matching ACLs"},
		{"client list", "--client PATTERN", false, "prod-client", "no matching clients"},
		{"client subscription set", "s --dry-run --match client_id=PATTERN", true, "prod-client", "selects no connected client"},
		{"apply", "--dry-run -f DIR/owns.yaml", false, "selects 3 topics: prod-a prod-b prod-new", noTopic},
		{"apply", "--dry-run -f DIR/acl.yaml", false, selected, noTopic},
		{"diff", "-f DIR/guardrail.yaml", false, selected, noTopic},
		{"migrate broker-config", "DIR/server.properties --to kvorum --controllers c:1 --allow PATTERN", false, "1 config: prod-key", "selects no config"},
	}
	for command, args := range map[string]string{"mirror create": "new --source SOURCE --dry-run ", "mirror update": "old --dry-run "} {
		cases = append(cases, patternCase{command, args + "--topics PATTERN", true, "prod-b", "no topic matches"})
		for _, flag := range []string{"--exclude-topics", "--follow-log-start", "--groups", "--exclude-groups"} {
			cases = append(cases, patternCase{command, args + "--topics .* " + flag + " PATTERN", true, `"prod-.*" selects "prod-`, `"prod-*" selects no`})
		}
	}
	return cases
}

var patternFiles = map[string]string{
	"owns.yaml":         "owns: {topics: [PATTERN]}\ntopics: {prod-new: {partitions: 1}}",
	"acl.yaml":          "acls: [{allow: 'User:a', produce: ['topic:PATTERN']}]",
	"guardrail.yaml":    "guardrails: {i: {topics: [PATTERN], protect_deletion: true}}",
	"server.properties": "broker.id=1\nzookeeper.connect=z:1\nprod-key=1",
}

func TestPatternsShowTheirSelectionAndWarnOfTheOtherSyntax(t *testing.T) {
	t.Parallel()
	s, destination, dir := startSite(t), kvorumtest.Start(t), t.TempDir()
	s.expect(exit.OK, "topic create prod-a prod-b other")
	writeBatch(t, s.address, "prod-a", []string{"prod-record"})
	s.expect(exit.OK, "group seek prod-group --topics prod-a --to start")
	s.expect(exit.OK, "acl create --allow User:prod-app --operation write transactional-id:prod-*")
	if err := connectedClient(t, s.address, "prod-client").Ping(t.Context()); err != nil {
		t.Fatal(err)
	}
	done(t, "mirror", "create", "old", "--source", s.address, "--topics", "other", "--paused", "-b", destination)
	for _, c := range patternCases() {
		for _, pattern := range []string{"prod-*", "prod-.*"} {
			fill := strings.NewReplacer("PATTERN", pattern, "DIR", dir, "SOURCE", s.address).Replace
			for name, text := range patternFiles {
				clitest.WriteFile(t, filepath.Join(dir, name), fill(text))
			}
			args := words(c.command + " " + fill(c.args))
			if args[0] == "mirror" {
				args = append(args, "-b", destination)
			} else if args[0] != "migrate" {
				args = append(args, "-b", s.address)
			}
			r, wrong, text := kvorum(t, args...), c.regex == (pattern == "prod-*"), c.shows
			if wrong {
				text = c.none
			}
			if !strings.Contains(r.stdout+r.stderr, text) || strings.Contains(r.stderr, "looks like") != wrong {
				t.Errorf("%v: got %+v, want %q, and a syntax warning: %v", args, r, text, wrong)
			}
		}
	}
	s.expect(exit.OK, "guardrail check g", "selects no topic", "did you mean 'prod-*'?")
	s.expect(exit.OK, "acl create --deny User:prod-* --operation all topic:other --dry-run", "matched literally")
	s.expect(exit.OK, "client subscription set s --metrics org.apache.* --dry-run", "matched literally")
}

func TestEveryPatternInputHasACase(t *testing.T) {
	t.Parallel()
	mentionsPattern := regexp.MustCompile(`(?i)pattern|regex|regular\sexpression|\bglobs?\b|wildcard|\* matches|\*'`).MatchString
	hasCase := func(command, args string) bool {
		return slices.ContainsFunc(patternCases(), func(c patternCase) bool { return c.command == command && strings.Contains(c.args, args) })
	}
	for path, c := range nativeCommands() {
		if mentionsPattern(c.Use+c.Short+c.Long+c.Example) && !hasCase(path, "") {
			t.Errorf("%s takes a pattern: report it with package patterns, and add it to patternCases", path)
		}
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if mentionsPattern(f.Name+" "+f.Usage) && !hasCase(path, "--"+f.Name+" ") {
				t.Errorf("%s --%s takes a pattern: report it with package patterns, and add it to patternCases", path, f.Name)
			}
		})
	}
}
