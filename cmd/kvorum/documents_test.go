package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// TestCommandsInDocumentsExist checks that every command and flag shown in the documentation exists.
func TestCommandsInDocumentsExist(t *testing.T) {
	t.Parallel()
	pages, err := filepath.Glob("../../docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	// The command reference is generated from the commands themselves, and its code blocks contain prose.
	pages = slices.DeleteFunc(pages, func(page string) bool { return filepath.Base(page) == "commands.md" })
	root, found := wholeCommand(), 0
	for _, page := range append(pages, "../../README.md", "../../CHANGELOG.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, command := range commandsIn(string(text)) {
			found++
			if wrong := firstUnknownWord(root, command); wrong != "" {
				t.Errorf("%s: kvorum %s: unknown command or flag %s", page, strings.Join(command, " "), wrong)
			}
		}
	}
	if found < 200 {
		t.Errorf("found only %d commands", found)
	}
	for text, want := range map[string]string{
		"`kvorum topic craete orders`": "craete", "    ./kvorum topic list --inernal": "--inernal", "```\nx=$(kvorum topic list -Q)\n```": "-Q",
	} {
		if got := commandsIn(text); len(got) != 1 || firstUnknownWord(root, got[0]) != want {
			t.Errorf("%q: found %v", text, got)
		}
	}
}

var (
	codeSpan  = regexp.MustCompile("`([^`\n]+)`")
	separator = regexp.MustCompile(`[|;&()<>#\n]`)
)

// commandsIn returns the arguments of each kvorum command in a page's code spans, indented lines and fenced blocks.
func commandsIn(page string) [][]string {
	var code []string
	block := false
	for line := range strings.SplitSeq(page, "\n") {
		switch {
		case strings.HasPrefix(line, "```"):
			block = !block
		case block || strings.HasPrefix(line, "    "):
			code = append(code, line)
		default:
			for _, m := range codeSpan.FindAllStringSubmatch(line, -1) {
				code = append(code, m[1])
			}
		}
	}
	var commands [][]string
	for _, c := range separator.Split(strings.Join(code, "\n"), -1) {
		if words := strings.Fields(c); len(words) > 1 && strings.TrimPrefix(words[0], "./") == "kvorum" {
			commands = append(commands, words[1:])
		}
	}
	return commands
}

var (
	commandWord = regexp.MustCompile(`^[a-z][a-z-]*$`)
	flagWord    = regexp.MustCompile(`^--?[a-zA-Z][a-zA-Z-]*`)
)

// firstUnknownWord returns the first unknown command or flag in a command line, or "" if there is none.
func firstUnknownWord(c *cobra.Command, words []string) string {
	for len(words) > 0 {
		i := slices.IndexFunc(c.Commands(), func(sub *cobra.Command) bool { return sub.Name() == words[0] || sub.HasAlias(words[0]) })
		if i < 0 {
			break
		}
		c, words = c.Commands()[i], words[1:]
	}
	if len(words) > 0 && c.HasSubCommands() && commandWord.MatchString(words[0]) {
		return words[0]
	}
	c.InitDefaultHelpFlag()
	for _, word := range words {
		switch flag := flagWord.FindString(word); {
		case strings.HasPrefix(flag, "--"):
			if c.Flag(flag[2:]) == nil {
				return flag
			}
		case flag != "":
			if c.Flags().ShorthandLookup(flag[1:2]) == nil && c.InheritedFlags().ShorthandLookup(flag[1:2]) == nil {
				return flag
			}
		}
	}
	return ""
}
