// Package acls implements kafka-acls for `kvorum compat`.
package acls

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/security"
	"kvorum/cmd/kvorum/internal/cmd/acl"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/printable"
)

// aclsTool implements kafka-acls.sh (AclCommand). options.go converts its options to ACLs.
type aclsTool struct {
	tool.Base
	add, remove, list, force bool
	principals               []string // principals whose ACLs --list shows
	aclOptions
}

// Command returns the `kvorum compat kafka-acls` command.
func Command() *cobra.Command {
	var t aclsTool
	cmd := t.Command("kafka-acls", "Manage ACLs (kafka-acls.sh)", "kvorum acl",
		"  kvorum compat kafka-acls --bootstrap-server 127.0.0.1:9092 --add --allow-principal User:orders --producer --topic orders\n"+
			"  kvorum compat kafka-acls --bootstrap-server 127.0.0.1:9092 --list --topic orders", t.run)
	tool.Actions(cmd,
		tool.Action{Selected: &t.add, Name: "add", Help: "add ACLs"},
		tool.Action{Selected: &t.remove, Name: "remove", Help: "remove ACLs"},
		tool.Action{Selected: &t.list, Name: "list", Help: "list ACLs"})
	f := cmd.Flags()
	f.BoolVar(&t.force, "force", false, "remove without prompting for confirmation")
	f.StringArrayVar(&t.principals, "principal", nil, "with --list, list only the ACLs of this principal")
	t.aclOptions.flags(f)
	return cmd
}

func (t *aclsTool) run(ctx context.Context, cmd *cobra.Command) error {
	if err := checkACLOptions(cmd.Flags().Changed); err != nil {
		return err
	}
	do := t.runList
	switch {
	case t.add:
		do = t.runAdd
	case t.remove:
		do = func(ctx context.Context) error { return t.runRemove(ctx, cmd.InOrStdin()) }
	}
	err := do(ctx)
	var argument java.IllegalArgument
	switch {
	case errors.As(err, &argument):
		output.Fprintf(t.Out, "Error while executing ACL command: %s\njava.lang.IllegalArgumentException: %s\n", argument, argument)
	case errors.As(err, new(*kerr.Error)):
		text := java.ResponseException(err)
		output.Fprintf(t.Out, "Error while executing ACL command: %s\njava.util.concurrent.ExecutionException: %s\nCaused by: %s\n", text, text, text)
	default:
		return err
	}
	return exit.SilentError{}
}

func (t *aclsTool) runAdd(ctx context.Context) error {
	if t.kind != kmsg.ACLResourcePatternTypeLiteral && t.kind != kmsg.ACLResourcePatternTypePrefixed {
		return exit.UsageError(fmt.Sprintf("A '--resource-pattern-type' value of '%s' is not valid when adding acls.", t.kind))
	}
	wanted, err := t.wanted()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(wanted, func(r resourceACLs) bool { return len(r.entries) == 0 }) {
		return exit.UsageError("You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.")
	}
	for _, r := range wanted {
		existing, err := security.ACLs(ctx, t.Cluster, security.ACL{ACLResource: r.ACLResource})
		if err != nil {
			return err
		}
		fresh := slices.DeleteFunc(r.entries, func(a security.ACL) bool {
			if !slices.Contains(existing, a) {
				return false
			}
			output.Fprintf(t.Out, "Acl (pattern=%s, entry=%s) already exists.\n", javaPattern(r.ACLResource), javaACL(a))
			return true
		})
		if len(fresh) == 0 {
			continue
		}
		output.Fprintf(t.Out, "Adding ACLs for resource `%s`: \n %s\n\n", javaPattern(r.ACLResource), javaACLs(fresh))
		if err := security.CreateACLs(ctx, t.Cluster, fresh); err != nil {
			return err
		}
	}
	return nil
}

func (t *aclsTool) runRemove(ctx context.Context, stdin io.Reader) error {
	wanted, err := t.wanted()
	if err != nil {
		return err
	}
	responses := bufio.NewScanner(stdin)
	for _, r := range wanted {
		question := output.Preformat("Are you sure you want to remove ACLs: \n %s\n from resource filter `%s`? (y/n)", javaACLs(r.entries),
			javaPattern(r.ACLResource))
		if len(r.entries) == 0 {
			question = output.Preformat("Are you sure you want to delete all ACLs for resource filter `%s`? (y/n)", javaPattern(r.ACLResource))
			r.entries = []security.ACL{{ACLResource: r.ACLResource}}
		}
		if !t.force {
			output.Fprintln(t.Out, question)
			if !responses.Scan() || !strings.EqualFold(responses.Text(), "y") {
				continue
			}
		}
		if r.Name == "" {
			continue // No resource has that name, but as a filter it would match every name.
		}
		if _, err := security.DeleteACLs(ctx, t.Cluster, r.entries); err != nil {
			return err
		}
	}
	return nil
}

func (t *aclsTool) runList(ctx context.Context) error {
	filters := t.resources()
	if len(filters) == 0 {
		filters = []security.ACLResource{{}}
	}
	var found []security.ACL
	for _, f := range filters {
		entries, err := security.ACLs(ctx, t.Cluster, security.ACL{ACLResource: f})
		if err != nil {
			return err
		}
		found = append(found, entries...)
	}
	if len(t.principals) == 0 {
		t.print(found)
		return nil
	}
	for _, p := range t.principals {
		p = strings.TrimSpace(p)
		if err := java.CheckPrincipal(p); err != nil {
			return err
		}
		output.Fprintf(t.Out, "ACLs for principal `%s`\n", p)
		t.print(slices.DeleteFunc(slices.Clone(found), func(a security.ACL) bool { return a.Principal != p }))
	}
	return nil
}

// print prints ACLs grouped by resource.
func (t *aclsTool) print(entries []security.ACL) {
	for _, r := range acl.ResourcesOf(entries) {
		of := slices.DeleteFunc(slices.Clone(entries), func(a security.ACL) bool { return a.ACLResource != r })
		output.Fprintf(t.Out, "Current ACLs for resource `%s`: \n %s\n\n", javaPattern(r), javaACLs(of))
	}
}

// javaPattern, javaACL and javaACLs format resources and ACLs as the Java classes do.
func javaPattern(r security.ACLResource) string {
	return fmt.Sprintf("ResourcePattern(resourceType=%s, name=%s, patternType=%s)", r.Type, r.Name, r.Pattern)
}

func javaACL(a security.ACL) string {
	return fmt.Sprintf("(principal=%s, host=%s, operation=%s, permissionType=%s)", a.Principal, a.Host, a.Operation, a.Permission)
}

func javaACLs(entries []security.ACL) output.Preformatted {
	lines := make([]string, len(entries))
	for i, a := range entries {
		lines[i] = "\t" + printable.Escape(javaACL(a))
	}
	return output.Preformatted(strings.Join(lines, "\n"))
}
