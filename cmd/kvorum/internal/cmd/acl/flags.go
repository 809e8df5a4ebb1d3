package acl

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/security"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/exit"
)

// aclFlags holds the flags that, together with the resource arguments, select ACLs.
type aclFlags struct {
	allow, deny, hosts []string
	operationFlags
}

func (w *aclFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar(&w.allow, "allow", nil, "principal to allow, such as User:orders (repeatable)")
	flags.StringArrayVar(&w.deny, "deny", nil, "principal to deny, which overrides any ACL that allows it (repeatable)")
	flags.StringArrayVar(&w.hosts, "host", nil, "client IP address, or CIDR range if metadata.version is 4.4-IV1 or later (repeatable; default: all)")
	w.operationFlags.add(cmd)
}

// operationFlags holds the flags that select operations.
type operationFlags struct {
	operations       []string
	produce, consume bool
}

func (w *operationFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringSliceVar(&w.operations, "operation", nil, "operations: read, write, create, delete, alter, describe, describe-configs, alter-configs, "+
		"cluster-action, idempotent-write, create-tokens, describe-tokens, all")
	flags.BoolVar(&w.produce, "produce", false, "the operations that a producer needs: write on topics and transactional IDs")
	flags.BoolVar(&w.consume, "consume", false, "the operations that a consumer needs: read on topics and groups")
}

// roles lists the operation that producers and consumers need on each resource type. Read and write both imply describe.
var roles = []struct {
	producer, consumer bool
	of                 kmsg.ACLResourceType
	do                 kmsg.ACLOperation
}{
	{true, false, kmsg.ACLResourceTypeTopic, kmsg.ACLOperationWrite},
	{true, false, kmsg.ACLResourceTypeTransactionalId, kmsg.ACLOperationWrite},
	{false, true, kmsg.ACLResourceTypeTopic, kmsg.ACLOperationRead},
	{false, true, kmsg.ACLResourceTypeGroup, kmsg.ACLOperationRead},
}

// on parses the resource arguments and returns one ACL, without a principal, for each resource and operation.
func (w *operationFlags) on(args []string) ([]security.ACL, error) {
	operations, err := aclOperations(w.operations)
	if err != nil {
		return nil, err
	}
	var targets []security.ACL
	for _, arg := range args {
		r, err := security.ParseACLResource(arg)
		if err != nil {
			return nil, exit.UsageError(err.Error())
		}
		known := security.ACLOperations(r.Type)
		done := slices.Clone(operations)
		for _, role := range roles {
			if role.of == r.Type && (role.producer && w.produce || role.consumer && w.consume) {
				done = append(done, role.do)
			}
		}
		if len(done) == 0 && (w.produce || w.consume) {
			return nil,
				exit.UsageError(fmt.Sprintf("--produce or --consume does not apply to %s: specify topics, groups (with --consume) or transactional "+
					"IDs (with --produce)", r))
		}
		for _, operation := range done {
			if !slices.Contains(known, operation) {
				return nil, exit.UsageError(fmt.Sprintf("--operation %s is not valid for resource type %s, which supports %s", operationName(operation),
					resourceTypeName(r),
					operationList(known)))
			}
			targets = append(targets, security.ACL{ACLResource: r, Operation: operation})
		}
		if len(done) == 0 {
			targets = append(targets, security.ACL{ACLResource: r})
		}
	}
	return targets, nil
}

func (w *operationFlags) given() bool { return w.produce || w.consume || len(w.operations) > 0 }

func aclOperations(names []string) ([]kmsg.ACLOperation, error) {
	var found []kmsg.ACLOperation
	for _, name := range names {
		o, err := kmsg.ParseACLOperation(name)
		if err != nil || o == kmsg.ACLOperationAny {
			return nil, exit.UsageError(fmt.Sprintf("--operation: unknown operation %q, see --help", name))
		}
		found = append(found, o)
	}
	return found, nil
}

func operationName(o kmsg.ACLOperation) string {
	return strings.ToLower(strings.ReplaceAll(o.String(), "_", "-"))
}

func operationList(all []kmsg.ACLOperation) string {
	args := make([]string, len(all))
	for i, o := range all {
		args[i] = operationName(o)
	}
	return strings.Join(args, ", ")
}

// resourceTypeName returns the resource type as it is written on the command line.
func resourceTypeName(r security.ACLResource) string {
	kind, _, _ := strings.Cut(r.String(), ":")
	return kind
}

// entries returns the ACLs that the flags and resource arguments specify, without duplicates.
func (w *aclFlags) entries(args []string) ([]security.ACL, error) {
	if !w.given() {
		return nil, exit.UsageError("specify an operation: --produce, --consume or --operation")
	}
	if len(w.allow)+len(w.deny) == 0 {
		return nil, exit.UsageError("specify a principal: --allow User:NAME or --deny User:NAME")
	}
	hosts := w.hosts
	if len(hosts) == 0 {
		hosts = []string{"*"}
	}
	return w.combined(args, hosts)
}

// filters returns ACL filters for the flags and resource arguments. An omitted field matches any value.
func (w *aclFlags) filters(args []string) ([]security.ACL, error) {
	if len(args)+len(w.allow)+len(w.deny) == 0 {
		return nil, exit.UsageError("specify the ACLs to delete: give resources, or principals with --allow or --deny")
	}
	hosts := w.hosts
	if len(hosts) == 0 {
		hosts = []string{""}
	}
	return w.combined(args, hosts)
}

func (w *aclFlags) combined(args, hosts []string) ([]security.ACL, error) {
	targets, err := w.on(args)
	if err != nil {
		return nil, err
	}
	if len(args) == 0 {
		if w.given() {
			return nil, exit.UsageError("specify at least one resource for the operation")
		}
		targets = []security.ACL{{}}
	}
	type side struct {
		principal  string
		permission kmsg.ACLPermissionType
	}
	var sides []side
	for _, p := range w.allow {
		sides = append(sides, side{p, kmsg.ACLPermissionTypeAllow})
	}
	for _, p := range w.deny {
		sides = append(sides, side{p, kmsg.ACLPermissionTypeDeny})
	}
	if len(sides) == 0 {
		sides = []side{{}}
	}
	var entries []security.ACL
	for _, s := range sides {
		if err := cli.CheckPrincipal(s.principal); err != nil {
			return nil, err
		}
		for _, a := range targets {
			for _, host := range hosts {
				a.Principal, a.Permission, a.Host = s.principal, s.permission, host
				if !slices.Contains(entries, a) {
					entries = append(entries, a)
				}
			}
		}
	}
	return entries, nil
}

// listFilters returns the filters for `acl list`, which match all ACLs that apply to each resource.
func listFilters(args []string, principal, host string, operations []string) ([]security.ACL, error) {
	if err := cli.CheckPrincipal(principal); err != nil {
		return nil, err
	}
	wanted, err := aclOperations(operations)
	if err != nil {
		return nil, err
	}
	if len(wanted) == 0 {
		wanted = []kmsg.ACLOperation{0}
	}
	resources := make([]security.ACLResource, max(1, len(args)))
	for i, arg := range args {
		if resources[i], err = security.ParseACLResource(arg); err != nil {
			return nil, exit.UsageError(err.Error())
		}
		if resources[i].Pattern == kmsg.ACLResourcePatternTypeLiteral {
			resources[i].Pattern = kmsg.ACLResourcePatternTypeMatch
		}
	}
	var like []security.ACL
	for _, r := range resources {
		for _, o := range wanted {
			like = append(like, security.ACL{ACLResource: r, Principal: principal, Host: host, Operation: o})
		}
	}
	return like, nil
}
