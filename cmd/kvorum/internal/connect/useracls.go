package connect

import (
	"context"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/security"
	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/output"
)

// NoteInheritedACLs lists the ACLs that already name a new user. They may be left over from an earlier user with the same name.
func NoteInheritedACLs(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, user string) {
	noteACLs(ctx, cmd, c, user, "user "+user+" inherits these ACLs")
}

// NoteRemainingACLs lists the ACLs of a deleted user.
func NoteRemainingACLs(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, user string) {
	noteACLs(ctx, cmd, c, user, "these ACLs remain, and apply to a later user "+user)
}

func noteACLs(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, user, heading string) {
	acls, err := security.UserACLs(ctx, c, user)
	to, principal := cmd.ErrOrStderr(), output.ShellQuote("User:"+user)
	if err != nil {
		output.Fprintf(to, "warning: cannot list the ACLs of user %s: %s\n", user, output.Preformatted(advice.Message(err)))
	}
	if len(acls) > 0 {
		output.Fprintf(to, "note: %s; to delete them, run `kvorum acl delete --allow %s --deny %s`\n", heading, principal, principal)
	}
	for _, a := range acls {
		output.Fprintf(to, "  %s\n", a)
	}
}
