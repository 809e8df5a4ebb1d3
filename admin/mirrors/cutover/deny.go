package cutover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/security"
	"kvorum/security/login"
)

// denyWrites returns the ACLs that deny all principals to write to the topics.
func denyWrites(topics ...string) []security.ACL {
	acls := make([]security.ACL, len(topics))
	for i, topic := range topics {
		acls[i] = security.ACL{
			ACLResource: security.ACLResource{Type: kmsg.ACLResourceTypeTopic, Name: topic, Pattern: kmsg.ACLResourcePatternTypeLiteral},
			Principal:   "User:*", Host: "*", Operation: kmsg.ACLOperationWrite, Permission: kmsg.ACLPermissionTypeDeny,
		}
	}
	return acls
}

// aclsPerRequest stays below the 10,000 records that a controller writes for one request.
const aclsPerRequest = 1000

// denial tracks the ACLs that deny writes at the source.
type denial struct {
	// topics lists the topics that may have the ACL. created lists the topics that did not have it before.
	topics, created []string
	warnings        []string
}

var errMayNotDeny = errors.New("deny writes at the source: the command's principal at the source needs ALTER on the cluster")

// CheckDenial checks that writes to the topics can be denied at the source, and returns the warnings that a promotion would. It changes nothing.
//
// Unstable: CheckDenial is exported only for kvorum's own packages.
func CheckDenial(ctx context.Context, source connection.Cluster, topics []string) (warnings []string, _ error) {
	var d denial
	if err := d.plan(ctx, source, topics); err != nil || len(d.created) == 0 {
		return nil, err
	}
	if allowed, err := security.May(ctx, source, kmsg.ACLOperationAlter); err == nil && !allowed { // Older brokers cannot tell.
		return nil, errMayNotDeny
	}
	return d.warnings, nil
}

func (d *denial) plan(ctx context.Context, source connection.Cluster, topics []string) error {
	if len(topics) == 0 {
		return nil
	}
	if login.IsIAM(conn.Of(source).Access.Security.SASL()) {
		return errors.New("deny writes at the source: ACLs do not apply to IAM identities; remove kafka-cluster:WriteData from the producers' policies instead")
	}
	existing, err := security.ACLs(ctx, source, security.ACL{ACLResource: security.ACLResource{Type: kmsg.ACLResourceTypeTopic}})
	if err != nil {
		return fmt.Errorf("deny writes at the source: %w", err)
	}
	d.topics = slices.Clone(topics)
	d.created = slices.DeleteFunc(slices.Clone(topics), func(t string) bool { return slices.Contains(existing, denyWrites(t)[0]) })
	if i := slices.IndexFunc(topics, func(t string) bool { return !hasACL(existing, t) }); i >= 0 {
		d.warnings = append(d.warnings, fmt.Sprintf("topic %s had no ACL at the source; if the source sets allow.everyone.if.no.acl.found, the new ACL also "+
			"prevents the mirror and consumers from reading, unless an ACL allows them", topics[i]))
	}
	return nil
}

func (d *denial) create(ctx context.Context, source connection.Cluster, topics []string) error {
	if err := d.plan(ctx, source, topics); err != nil {
		return err
	}
	for some := range slices.Chunk(d.created, aclsPerRequest) {
		switch err := security.CreateACLs(ctx, source, denyWrites(some...)); {
		case errors.Is(err, kerr.ClusterAuthorizationFailed): // The response repeats a long message for each ACL.
			return errMayNotDeny
		case err != nil:
			return fmt.Errorf("deny writes at the source: %w", err)
		}
	}
	return nil
}

// hasACL reports whether any of the topic ACLs applies to a topic.
func hasACL(acls []security.ACL, topic string) bool {
	return slices.ContainsFunc(acls, func(a security.ACL) bool {
		if a.Pattern == kmsg.ACLResourcePatternTypePrefixed {
			return strings.HasPrefix(topic, a.Name)
		}
		return a.Name == topic || a.Name == "*"
	})
}

// undo deletes the ACLs that create has added. It also runs after an interrupt, because the source's producers would otherwise stay blocked.
func (d *denial) undo(ctx context.Context, source connection.Cluster) error {
	if len(d.created) == 0 {
		return nil
	}
	ctx = context.WithoutCancel(ctx)
	if err := allowWrites(ctx, source, d.created); err != nil {
		// A principal that cannot delete the ACLs usually could not create them either.
		remaining, unknown := deniedTopics(ctx, source, d.created)
		if unknown != nil || len(remaining) > 0 {
			return fmt.Errorf("writes may still be denied at the source: %w", err)
		}
	}
	d.topics = slices.DeleteFunc(d.topics, func(t string) bool { return slices.Contains(d.created, t) })
	return nil
}

// allowWrites deletes the ACLs that deny writes to the topics.
func allowWrites(ctx context.Context, c connection.Cluster, topics []string) error {
	var failed error
	for some := range slices.Chunk(topics, aclsPerRequest) {
		_, err := security.DeleteACLs(ctx, c, denyWrites(some...))
		failed = errors.Join(failed, err)
	}
	return failed
}

// deniedTopics returns the topics that have the ACL of denyWrites.
func deniedTopics(ctx context.Context, c connection.Cluster, topics []string) ([]string, error) {
	existing, err := security.ACLs(ctx, c, denyWrites("")[0])
	return slices.DeleteFunc(slices.Clone(topics), func(t string) bool { return !slices.Contains(existing, denyWrites(t)[0]) }), err
}
