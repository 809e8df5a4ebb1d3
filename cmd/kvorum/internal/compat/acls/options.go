package acls

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/security"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/kafka"
)

// aclOptions holds the kafka-acls.sh options that select ACLs.
type aclOptions struct {
	topics, groups, transactions, tokens, users []string
	cluster, idempotent, producer, consumer     bool
	kind                                        kmsg.ACLResourcePatternType
	operations                                  []string
	allow, deny, allowHosts, denyHosts          []string
}

func (w *aclOptions) flags(f *pflag.FlagSet) {
	f.StringArrayVar(&w.topics, "topic", nil, "topic name, or '*' for all topics")
	f.StringArrayVar(&w.groups, "group", nil, "consumer group ID, or '*' for all groups")
	f.StringArrayVar(&w.transactions, "transactional-id", nil, "transactional ID, or '*' for all transactional IDs")
	f.StringArrayVar(&w.tokens, "delegation-token", nil, "delegation token ID, or '*' for all tokens")
	f.StringArrayVar(&w.users, "user-principal", nil, "user resource, for --operation CreateTokens or DescribeTokens")
	f.BoolVar(&w.cluster, "cluster", false, "select the cluster resource")
	f.BoolVar(&w.idempotent, "idempotent", false, "with --producer, include IdempotentWrite, which brokers before Kafka 2.8 require")
	f.BoolVar(&w.producer, "producer", false, "the operations that a producer needs: Write, Describe and Create on topics")
	f.BoolVar(&w.consumer, "consumer", false, "the operations that a consumer needs: Read and Describe on topics, Read on groups")
	f.StringArrayVar(&w.operations, "operation", []string{"All"}, "Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs, ClusterAction, "+
		"IdempotentWrite, CreateTokens, DescribeTokens or All")
	f.StringArrayVar(&w.allow, "allow-principal", nil, "principal to allow, such as User:orders")
	f.StringArrayVar(&w.deny, "deny-principal", nil, "principal to deny, such as User:orders")
	f.StringArrayVar(&w.allowHosts, "allow-host", nil, "client IP address that --allow-principal applies to (default: all)")
	f.StringArrayVar(&w.denyHosts, "deny-host", nil, "client IP address that --deny-principal applies to (default: all)")
	w.kind = kmsg.ACLResourcePatternTypeLiteral
	f.Func("resource-pattern-type", "literal, prefixed, any or match (default literal)", func(text string) (err error) {
		w.kind, err = kmsg.ParseACLResourcePatternType(text)
		return err
	})
}

// excluded lists, for each option, the options that cannot be combined with it.
var excluded = []struct {
	used string
	with []string
}{
	{"list", []string{"producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"}},
	{"producer", []string{"operation", "deny-principal", "deny-host"}},
	{"consumer", []string{"operation", "deny-principal", "deny-host"}},
}

// checkACLOptions rejects invalid combinations of options, with the messages of kafka-acls.sh.
func checkACLOptions(given func(string) bool) error {
	for _, e := range excluded {
		for _, other := range e.with {
			if given(e.used) && given(other) {
				return exit.UsageError(fmt.Sprintf(`Option "[%s]" can't be used with option "[%s]"`, e.used, other))
			}
		}
	}
	switch {
	case given("principal") && !given("list"):
		return exit.UsageError("The --principal option is only available if --list is set")
	case given("producer") && !given("topic"):
		return exit.UsageError("With --producer you must specify a --topic")
	case given("idempotent") && !given("producer"):
		return exit.UsageError("The --idempotent option is only available if --producer is set")
	case given("consumer") && (!given("topic") || !given("group") || !given("producer") && (given("cluster") || given("transactional-id"))):
		return exit.UsageError("With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id option should be specified.")
	}
	return nil
}

// resources returns the resources that the options specify.
func (w *aclOptions) resources() []security.ACLResource {
	var found []security.ACLResource
	add := func(kind kmsg.ACLResourceType, names []string) {
		for _, name := range names {
			r := security.ACLResource{Type: kind, Name: strings.TrimSpace(name), Pattern: w.kind}
			if !slices.Contains(found, r) {
				found = append(found, r)
			}
		}
	}
	add(kmsg.ACLResourceTypeTopic, w.topics)
	if w.kind == kmsg.ACLResourcePatternTypeLiteral && (w.cluster || w.idempotent) {
		add(kmsg.ACLResourceTypeCluster, []string{kafka.ClusterResource})
	}
	add(kmsg.ACLResourceTypeGroup, w.groups)
	add(kmsg.ACLResourceTypeTransactionalId, w.transactions)
	add(kmsg.ACLResourceTypeDelegationToken, w.tokens)
	add(kmsg.ACLResourceTypeUser, w.users)
	return found
}

// resourceACLs is a resource with the ACLs to add or remove.
type resourceACLs struct {
	security.ACLResource
	entries []security.ACL
}

// wanted returns the ACLs that the options specify, grouped by resource. A resource has no ACLs if the options specify no principal.
func (w *aclOptions) wanted() ([]resourceACLs, error) {
	resources := w.resources()
	if len(resources) == 0 {
		return nil, exit.UsageError("You must provide at least one resource: --topic <topic> or --cluster or --group <group> or " +
			"--delegation-token <Delegation Token ID>")
	}
	var all []resourceACLs
	for _, r := range resources {
		operations := w.on(r.Type)
		if len(operations) == 0 {
			continue // --producer and --consumer do not apply to this resource type
		}
		known := security.ACLOperations(r.Type)
		if slices.ContainsFunc(operations, func(o kmsg.ACLOperation) bool { return !slices.Contains(known, o) }) {
			return nil, exit.UsageError(fmt.Sprintf("ResourceType %s only supports operations %s", r.Type, strings.ReplaceAll(fmt.Sprint(known), " ", ", ")))
		}
		entries, err := w.entries(r, operations)
		if err != nil {
			return nil, err
		}
		all = append(all, resourceACLs{r, entries})
	}
	return all, nil
}

// on returns the operations that the options specify for a resource type.
func (w *aclOptions) on(kind kmsg.ACLResourceType) []kmsg.ACLOperation {
	var found []kmsg.ACLOperation
	if !w.producer && !w.consumer {
		for _, name := range w.operations {
			o, err := kmsg.ParseACLOperation(strings.TrimSpace(name))
			if err != nil {
				o = kmsg.ACLOperationUnknown
			}
			found = append(found, o)
		}
	}
	const read, write, describe = kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe
	if w.producer {
		found = append(found, map[kmsg.ACLResourceType][]kmsg.ACLOperation{
			kmsg.ACLResourceTypeTopic: {write, describe, kmsg.ACLOperationCreate}, kmsg.ACLResourceTypeTransactionalId: {write, describe},
		}[kind]...)
		if w.idempotent && kind == kmsg.ACLResourceTypeCluster {
			found = append(found, kmsg.ACLOperationIdempotentWrite)
		}
	}
	if w.consumer {
		found = append(found, map[kmsg.ACLResourceType][]kmsg.ACLOperation{
			kmsg.ACLResourceTypeTopic: {read, describe}, kmsg.ACLResourceTypeGroup: {read},
		}[kind]...)
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// entries returns one ACL for each combination of principal, operation and host.
func (w *aclOptions) entries(r security.ACLResource, operations []kmsg.ACLOperation) ([]security.ACL, error) {
	var all []security.ACL
	for _, side := range []struct {
		permission        kmsg.ACLPermissionType
		principals, hosts []string
	}{{kmsg.ACLPermissionTypeAllow, w.allow, w.allowHosts}, {kmsg.ACLPermissionTypeDeny, w.deny, w.denyHosts}} {
		if len(side.hosts) == 0 {
			side.hosts = []string{"*"}
		}
		for _, p := range side.principals {
			p = strings.TrimSpace(p)
			if err := java.CheckPrincipal(p); err != nil {
				return nil, err
			}
			for _, o := range operations {
				for _, host := range side.hosts {
					a := security.ACL{ACLResource: r, Principal: p, Host: strings.TrimSpace(host), Operation: o, Permission: side.permission}
					if !slices.Contains(all, a) {
						all = append(all, a)
					}
				}
			}
		}
	}
	return all, nil
}
