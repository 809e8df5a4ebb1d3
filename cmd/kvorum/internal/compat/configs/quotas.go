package configs

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// quotaEntities maps the entity types of kafka-configs.sh to quota entity types, in the order in which the tool prints them.
var quotaEntities = []struct {
	kind, entity, shown string
	keys                []string
}{
	{"users", "user", "user-principal", clientQuotas},
	{"clients", "client-id", "client-id", clientQuotas},
	{"ips", "ip", "ip", []string{"connection_creation_rate"}},
}

var clientQuotas = []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"}

// runQuotas describes or alters the quotas of users, clients and IP addresses, and the SCRAM credentials of users. It cannot use the quota
// methods of admin, which match entities loosely and read the name "<default>" as the default entity.
func (t *configsTool) runQuotas(ctx context.Context, stderr io.Writer) error {
	if t.describe {
		return t.describeQuotas(ctx)
	}
	for _, e := range t.named {
		if e.name == nil {
			return exit.UsageError("An entity-name or default entity must be specified with --alter of users, clients, brokers or ips")
		}
	}
	changes, err := t.changes()
	if err == nil {
		err = t.checkKeys(changes)
	}
	if err != nil {
		return err
	}
	credentials := slices.ContainsFunc(changes, func(c kadm.AlterConfig) bool { return mechanisms[c.Name] != 0 })
	if credentials && len(t.named) == 1 && t.entityType == "users" {
		err = t.alterCredentials(ctx, stderr, changes)
	} else {
		err = t.alterQuotas(ctx, stderr, changes)
	}
	if err != nil {
		return err
	}
	if t.entityDefault {
		output.Fprintf(t.Out, "Completed updating default config for %s in the cluster.\n", t.entityType)
	} else {
		output.Fprintf(t.Out, "Completed updating config for %s %s.\n", strings.TrimSuffix(t.entityType, "s"), t.entityName)
	}
	return nil
}

// checkKeys rejects configs that are not valid for the selected entity type.
func (t *configsTool) checkKeys(changes []kadm.AlterConfig) error {
	kind, what, known := t.entityType, "quota", clientQuotas
	switch {
	case kind == "ips":
		what, known = "connection quota", quotaEntities[2].keys
	case len(t.named) > 1:
		kind = "clients"
	case kind == "users":
		what, known = "quota and SCRAM credential", slices.Concat(clientQuotas, slices.Sorted(maps.Keys(mechanisms)))
	}
	for _, c := range changes {
		if slices.Contains(known, c.Name) {
			continue
		}
		done, name := "added", "Set("+c.Name+")"
		if c.Op == kadm.DeleteConfig && kind != "ips" {
			done, name = "deleted", "ArrayBuffer("+c.Name+")"
		}
		if kind == "ips" {
			name = c.Name
		}
		return exit.UsageError(fmt.Sprintf("Only %s configs can be %s for '%s' using --bootstrap-server. Unexpected config names: %s", what, done, kind, name))
	}
	return nil
}

func (t *configsTool) describeQuotas(ctx context.Context) error {
	quotas, err := t.Admin.DescribeClientQuotas(ctx, true, t.components())
	if err != nil {
		return err
	}
	for _, q := range quotas {
		var values []string
		for _, v := range q.Values {
			values = append(values, v.Key+"="+java.Float(v.Value, 64))
		}
		slices.Sort(values)
		output.Fprintf(t.Out, "Quota configs for %s are %s\n", quotaEntity(q.Entity), strings.Join(values, ", "))
	}
	if len(t.named) > 1 || t.entityType != "users" || t.entityDefault {
		return nil
	}
	return t.describeCredentials(ctx)
}

// components returns the DescribeClientQuotas filter for the selected entities.
func (t *configsTool) components() []kadm.DescribeClientQuotaComponent {
	var wanted []kadm.DescribeClientQuotaComponent
	for _, q := range quotaEntities {
		for _, e := range t.named {
			if e.kind != q.kind {
				continue
			}
			c := kadm.DescribeClientQuotaComponent{Type: q.entity, MatchType: kmsg.QuotasMatchTypeAny}
			switch {
			case e.name == nil:
			case *e.name == "":
				c.MatchType = kmsg.QuotasMatchTypeDefault
			default:
				c.MatchType, c.MatchName = kmsg.QuotasMatchTypeExact, e.name
			}
			wanted = append(wanted, c)
		}
	}
	return wanted
}

// quotaEntity formats an entity as kafka-configs.sh does.
func quotaEntity(entity kadm.ClientQuotaEntity) string {
	var parts []string
	for _, q := range quotaEntities {
		for _, c := range entity {
			switch {
			case c.Type != q.entity:
			case c.Name == nil:
				parts = append(parts, "the default "+q.shown)
			default:
				parts = append(parts, fmt.Sprintf("%s '%s'", q.shown, *c.Name))
			}
		}
	}
	return strings.Join(parts, ", ")
}

func (t *configsTool) alterQuotas(ctx context.Context, stderr io.Writer, changes []kadm.AlterConfig) error {
	if err := t.quotasAreSet(ctx, changes); err != nil {
		return err
	}
	var entry kadm.AlterClientQuotaEntry
	for _, q := range quotaEntities {
		for _, e := range t.named {
			if e.kind == q.kind {
				c := kadm.ClientQuotaEntityComponent{Type: q.entity}
				if *e.name != "" {
					c.Name = e.name
				}
				entry.Entity = append(entry.Entity, c)
			}
		}
	}
	for _, c := range changes {
		op := kadm.AlterClientQuotaOp{Key: c.Name, Remove: c.Op == kadm.DeleteConfig}
		if !op.Remove {
			var err error
			if op.Value, err = strconv.ParseFloat(*c.Value, 64); err != nil {
				return exit.UsageError(fmt.Sprintf("Cannot parse quota configuration value for %s: %s", c.Name, *c.Value))
			}
		}
		entry.Ops = append(entry.Ops, op)
	}
	responses, err := t.Admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
	if err != nil {
		return err
	}
	for _, a := range responses {
		if a.Err != nil {
			return configsFailed(stderr, a.Err, a.ErrMessage)
		}
	}
	return nil
}

// quotasAreSet returns an error if a quota to delete is not set.
func (t *configsTool) quotasAreSet(ctx context.Context, changes []kadm.AlterConfig) error {
	if !slices.ContainsFunc(changes, func(c kadm.AlterConfig) bool { return c.Op == kadm.DeleteConfig }) {
		return nil
	}
	quotas, err := t.Admin.DescribeClientQuotas(ctx, true, t.components())
	if err != nil {
		return err
	}
	var missing []string
	for _, c := range changes {
		set := slices.ContainsFunc(quotas, func(q kadm.DescribedClientQuota) bool {
			return slices.ContainsFunc(q.Values, func(v kadm.ClientQuotaValue) bool { return v.Key == c.Name })
		})
		if c.Op == kadm.DeleteConfig && !set {
			missing = append(missing, c.Name)
		}
	}
	if len(missing) > 0 {
		return exit.UsageError("Invalid config(s): " + strings.Join(missing, ","))
	}
	return nil
}

// mechanisms maps the config names of SCRAM credentials to their mechanisms.
var mechanisms = map[string]kadm.ScramMechanism{"SCRAM-SHA-256": kadm.ScramSha256, "SCRAM-SHA-512": kadm.ScramSha512}

// scramIterations is Kafka's default and minimum iteration count.
const scramIterations = 4096

func (t *configsTool) describeCredentials(ctx context.Context) error {
	var users []string
	if t.entityName != "" {
		users = []string{t.entityName}
	}
	found, err := t.Admin.DescribeUserSCRAMs(ctx, users...)
	if err != nil {
		return err
	}
	for _, u := range found.Sorted() {
		if u.Err == kerr.ResourceNotFound {
			continue // the user has no credentials, which is not an error
		}
		if u.Err != nil {
			output.Fprintf(t.Out, "Error retrieving SCRAM credential configs for user-principal '%s': %s\n", u.User, java.Exception(u.Err, &u.ErrMessage))
			continue
		}
		var infos []string
		for _, c := range u.CredInfos {
			for name, m := range mechanisms {
				if m == c.Mechanism {
					infos = append(infos, fmt.Sprintf("%s=iterations=%d", name, c.Iterations))
				}
			}
		}
		output.Fprintf(t.Out, "SCRAM credential configs for user-principal '%s' are %s\n", u.User, strings.Join(infos, ", "))
	}
	return nil
}

func (t *configsTool) alterCredentials(ctx context.Context, stderr io.Writer, changes []kadm.AlterConfig) error {
	var remove []kadm.DeleteSCRAM
	var set []kadm.UpsertSCRAM
	for _, c := range changes {
		mechanism := mechanisms[c.Name]
		switch {
		case t.entityName == "":
			return exit.UsageError("The use of --entity-default or --user-defaults is not allowed with User SCRAM Credentials using --bootstrap-server.")
		case mechanism == 0:
			return exit.UsageError("Cannot alter both quota and SCRAM credential configs simultaneously for 'users' using --bootstrap-server.")
		case c.Op == kadm.DeleteConfig:
			remove = append(remove, kadm.DeleteSCRAM{User: t.entityName, Mechanism: mechanism})
			continue
		}
		one, err := t.credential(env.FromContext(ctx), stderr, c.Name, *c.Value)
		if err != nil {
			return err
		}
		set = append(set, one)
	}
	responses, err := t.Admin.AlterUserSCRAMs(ctx, remove, set)
	if err != nil {
		return err
	}
	for _, a := range responses {
		if a.Err != nil {
			return configsFailed(stderr, a.Err, a.ErrMessage)
		}
	}
	return nil
}

// credential parses [iterations=N,]password=TEXT, where TEXT may be file:PATH or env:NAME.
func (t *configsTool) credential(vars env.Vars, stderr io.Writer, mechanism, text string) (kadm.UpsertSCRAM, error) {
	one := kadm.UpsertSCRAM{User: t.entityName, Mechanism: mechanisms[mechanism], Iterations: scramIterations}
	if count, rest, ok := strings.Cut(strings.TrimPrefix(text, "iterations="), ","); ok && strings.HasPrefix(text, "iterations=") {
		n, err := strconv.ParseInt(count, 10, 32)
		if err != nil || n != -1 && n < scramIterations {
			return one, exit.UsageError(fmt.Sprintf("Iterations %s is less than the minimum %d required for %s", count, scramIterations, mechanism))
		}
		if n > 0 {
			one.Iterations = int32(n)
		}
		text = rest
	}
	var ok bool
	if one.Password, ok = strings.CutPrefix(text, "password="); !ok {
		return one, exit.UsageError("Invalid credential property " + mechanism + ": want [iterations=N,password=TEXT]")
	}
	if one.Password == "" {
		return one, exit.UsageError("The password of " + mechanism + " is empty")
	}
	var err error
	one.Password, err = cli.ReadSecret(vars, stderr, "password", one.Password)
	return one, err
}

// otherResource is a config resource type that kadm does not support.
type otherResource struct {
	kind kmsg.ConfigResourceType
	own  kmsg.ConfigSource
}

var otherResources = map[string]otherResource{
	"groups":         {kmsg.ConfigResourceTypeGroupConfig, kmsg.ConfigSourceGroupConfig},
	"client-metrics": {kmsg.ConfigResourceTypeClientMetrics, kmsg.ConfigSourceClientMetricsConfig},
}

func (t *configsTool) describeOther(ctx context.Context, r otherResource, name string) (kadm.ResourceConfigs, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	one := kmsg.NewDescribeConfigsRequestResource()
	one.ResourceType, one.ResourceName = r.kind, name
	req.Resources = append(req.Resources, one)
	resp, err := req.RequestWith(ctx, t.Client)
	if err != nil {
		return nil, err
	}
	var all kadm.ResourceConfigs
	for _, found := range resp.Resources {
		if err := kerr.ErrorForCode(found.ErrorCode); err != nil {
			return nil, err
		}
		configs := kadm.ResourceConfig{Name: found.ResourceName}
		for _, c := range found.Configs {
			config := kadm.Config{Key: c.Name, Value: c.Value, Sensitive: c.IsSensitive, Source: c.Source}
			for _, s := range c.ConfigSynonyms {
				config.Synonyms = append(config.Synonyms, kadm.ConfigSynonym{Key: s.Name, Value: s.Value, Source: s.Source})
			}
			configs.Configs = append(configs.Configs, config)
		}
		all = append(all, configs)
	}
	return all, nil
}
