package apply

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin/declared"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/textfile"
)

// declaredFiles lists the files that declare the desired state of a cluster.
type declaredFiles struct{ names []string }

func (f *declaredFiles) add(cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP(&f.names, "file", "f", nil,
		"YAML or JSON file, directory of such files, or - for standard input (repeatable)")
	cli.Must(cmd.MarkFlagFilename("file", "yaml", "yml", "json"))
}

// read reads all files. args are additional files, because the shell expands -f topics/*.yaml to several arguments. With prune, read rejects an empty
// file, so that a failure to generate a file does not delete the resources that it declared.
func (f *declaredFiles) read(cmd *cobra.Command, args []string, prune bool) (*declared.Desired, error) {
	if len(f.names)+len(args) == 0 {
		return nil, exit.UsageError("specify a file or directory: -f topics.yaml")
	}
	var sources []declared.Source
	var skipped []string
	for _, name := range slices.Concat(f.names, args) {
		found, others, err := sourcesOf(cmd.InOrStdin(), name)
		if err != nil {
			return nil, err
		}
		sources, skipped = append(sources, found...), append(skipped, others...)
	}
	for _, s := range sources {
		if prune && strings.TrimSpace(s.Text) == "" {
			return nil, fmt.Errorf("%s is empty, so --prune would delete the resources that it should declare: restore or remove the file", s.Name)
		}
	}
	want, err := declared.Read(sources, env.Of(cmd).Lookup)
	if err != nil {
		return nil, err
	}
	if prune {
		want.Gaps = append(want.Gaps, skippedGaps(skipped, sources)...)
	}
	for _, note := range want.Notes {
		output.Fprintln(cmd.ErrOrStderr(), "note:", note)
	}
	var principals []string
	for _, acl := range want.ACLs {
		if !acl.Delete {
			principals = append(principals, acl.Principal)
		}
	}
	slices.Sort(principals)
	cli.WarnOfSubjectSpelling(cmd, slices.Compact(principals))
	return want, nil
}

// sourcesOf reads a file, a directory or standard input. It also returns the paths in a directory that it did not read.
func sourcesOf(stdin io.Reader, name string) (found []declared.Source, skipped []string, err error) {
	if name == "-" {
		text, err := readStandardInput(stdin)
		return []declared.Source{{Name: standardInput, Text: text}}, nil, err
	}
	info, err := os.Stat(name)
	if err != nil {
		return nil, nil, err
	}
	names := []string{name}
	if info.IsDir() {
		if names, skipped, err = declaredIn(name); err != nil {
			return nil, nil, err
		}
	}
	for _, name := range names {
		text, err := readDeclared(name)
		if err != nil {
			return nil, nil, err
		}
		found = append(found, declared.Source{Name: name, Text: text})
	}
	return found, skipped, nil
}

// readDeclared reads a declaration file. It rejects an oversized file without reading it.
func readDeclared(name string) (string, error) {
	info, err := os.Stat(name)
	if err != nil {
		return "", err
	}
	if info.Size() > declared.MaxBytes {
		return "", tooLarge(name)
	}
	return textfile.Read(name)
}

const standardInput = "standard input"

// readStandardInput checks the size before it decodes, because decoding can shrink truncated input to below the limit.
func readStandardInput(stdin io.Reader) (string, error) {
	content, err := io.ReadAll(io.LimitReader(stdin, declared.MaxBytes+1))
	if err != nil {
		return "", err
	}
	if len(content) > declared.MaxBytes {
		return "", tooLarge(standardInput)
	}
	return textfile.Decode(standardInput, content)
}

func tooLarge(name string) error {
	return fmt.Errorf("%s exceeds the limit of %s: split it into several files", name, output.Bytes(declared.MaxBytes))
}

// declaredIn returns the YAML and JSON files in a directory tree, and the other files and links in it. Hidden files are among the
// others. Hidden directories, such as .git, are not entered.
func declaredIn(dir string) (names, skipped []string, err error) {
	err = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := strings.HasPrefix(e.Name(), ".") && path != dir
		switch {
		case e.IsDir() && hidden:
			return filepath.SkipDir
		case e.IsDir():
		case !hidden && slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(path))):
			names = append(names, path)
		default:
			skipped = append(skipped, path)
		}
		return nil
	})
	if err == nil && len(names) == 0 {
		err = fmt.Errorf("%s contains no .yaml, .yml or .json files", dir)
	}
	return names, skipped, err
}

// skippedGaps returns a gap for each skipped path that may hold declarations, unless the command line named the path too.
func skippedGaps(skipped []string, read []declared.Source) (gaps []declared.Gap) {
	for _, path := range skipped {
		named := slices.ContainsFunc(read, func(s declared.Source) bool {
			name := filepath.Clean(s.Name)
			return name == path || strings.HasPrefix(name, path+string(filepath.Separator))
		})
		if named {
			continue
		}
		if reason := mayDeclare(path); reason != "" {
			gaps = append(gaps, declared.Gap{Mistake: declared.Mistake{Place: declared.Place{File: path}, Text: reason}, Scope: declared.ScopeAll})
		}
	}
	return gaps
}

// declaration matches a line that is typical of kvorum's, Strimzi's or topicctl's format, in YAML or JSON.
var declaration = regexp.MustCompile(`(?m)^[ \t{-]*"?((topics?|users?|acls?|quotas?|meta)"?:[ \t]*([\[{&#]|\r?$)|kind"?: *["']?Kafka(Topic|User))`)

// mayDeclare returns why a skipped path may hold declarations and what to do about it, or "" if it holds none.
func mayDeclare(path string) string {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return fmt.Sprintf("the file cannot be read (%v): repair or remove it", err)
	case info.IsDir() && !strings.HasPrefix(filepath.Base(path), "."):
		return "links to directories are not followed: add -f " + path + string(filepath.Separator) + ", or remove the link"
	case !info.Mode().IsRegular() || info.Size() > declared.MaxBytes || strings.EqualFold(filepath.Ext(path), ".md"):
		return ""
	}
	text, err := textfile.ReadProperties(path)
	switch {
	case errors.As(err, new(*fs.PathError)):
		return fmt.Sprintf("the file cannot be read (%v): repair or remove it", err)
	case declaration.MatchString(text):
		return "the file is skipped because of its name, but looks like a declaration: rename it to NAME.yaml, or move it out of the directory"
	}
	return ""
}
