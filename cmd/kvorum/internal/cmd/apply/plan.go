package apply

import (
	"bytes"
	"io"
	"strings"

	"kvorum/admin/declared"
	"kvorum/admin/reassign"
	"kvorum/admin/reconcile"
	"kvorum/admin/security"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/output"
)

// signs maps each action to its symbol in a plan. The symbols are the same as Terraform's.
var signs = map[declared.Action]string{declared.Create: "+", declared.Change: "~", declared.Delete: "-"}

// writePlan prints the planned changes and a summary.
func writePlan(to io.Writer, p *declared.Plan, moves []reassign.Move) error {
	var text bytes.Buffer
	losingData := 0
	for _, t := range p.Topics {
		writeTopic(&text, t)
		if len(t.DataLoss) > 0 {
			losingData++
		}
	}
	for _, u := range p.Users {
		writeUser(&text, u)
	}
	for _, a := range p.ACLs {
		output.Fprintf(&text, "%s %s\n", signs[a.Action], reconcile.DeclaredACL(a.ACL))
	}
	for _, q := range p.Quotas {
		output.Fprintf(&text, "%s quota for %s\n", signs[q.Action], security.QuotaEntity(q.QuotaEntity))
		for _, l := range q.Limits {
			writeValue(&text, q.Action, l.Key, output.Quota(l.From), output.Quota(l.To))
		}
	}
	for _, g := range p.Guardrails {
		writeGuardrail(&text, g)
	}
	n := p.Count()
	if p.Empty() {
		output.Fprintln(&text, "nothing to change")
	} else {
		output.Fprintf(&text, "\n%d to create, %d to change, %d to delete\n", n[declared.Create], n[declared.Change], n[declared.Delete])
	}
	if losingData > 0 {
		output.Fprintf(&text, "warning: this plan deletes data in %s\n", output.Count(losingData, "topic"))
	}
	if len(moves) > 0 {
		output.Fprintf(&text, "%s will be reassigned%s\n", output.PartitionCount(len(moves)), copiedSize(moves))
	}
	if p.Kept > 0 {
		output.Fprintf(&text, "%s owned by the files but not declared: use --prune to delete\n", output.Count(p.Kept, "resource"))
	}
	if p.Spared != "" {
		output.Fprintf(&text, "user %s is owned by the files but not declared: not deleted, because this command authenticates as that user\n", p.Spared)
	}
	_, err := text.WriteTo(to)
	return err
}

// copiedSize describes how much data the brokers must copy for the reassignments, as far as the sizes are known.
func copiedSize(moves []reassign.Move) string {
	all := int64(0)
	for _, m := range moves {
		all += max(m.Bytes, 0) * int64(len(m.New()))
	}
	if all == 0 {
		return ""
	}
	return ", copying " + output.Bytes(all)
}

func writeTopic(to io.Writer, t declared.TopicChange) {
	output.Fprintf(to, "%s topic %s%s\n", signs[t.Action], t.Name, newTopicText(t))
	if t.Action == declared.Change {
		writeNumber(to, "partitions", t.Partitions)
		writeNumber(to, "replicas", t.Replicas)
	}
	if t.Placement != nil {
		output.Fprintf(to, "    replica assignment: %v\n", t.Placement)
	}
	for _, c := range t.Configs {
		writeValue(to, t.Action, c.Key, configText(c.From), configText(c.To))
	}
	for _, loss := range t.DataLoss {
		output.Fprintf(to, "    ! deletes data: %s\n", loss)
	}
}

func writeUser(to io.Writer, u declared.UserChange) {
	output.Fprintf(to, "%s user %s", signs[u.Action], u.Name)
	if u.Action != declared.Delete {
		output.Fprintf(to, ": set password for %s", strings.Join(u.Mechanisms, " and "))
		if u.Iterations > 0 {
			output.Fprintf(to, " with %d iterations", u.Iterations)
		}
		if u.Compared == declared.PasswordUnknown {
			output.Fprintf(to, " (it may be unchanged: a comparison needs a SCRAM listener)")
		}
	}
	output.Fprintln(to)
}

// writeValue prints a value and, unless the resource is being created, its previous value.
func writeValue(to io.Writer, action declared.Action, key, before, after string) {
	if action == declared.Create {
		output.Fprintf(to, "    %s: %s\n", key, after)
	} else {
		output.Fprintf(to, "    %s: %s -> %s\n", key, before, after)
	}
}

// newTopicText describes the declared partition count and replication factor of a new topic.
func newTopicText(t declared.TopicChange) string {
	var parts []string
	if t.Action != declared.Create {
		return ""
	}
	if n := t.Partitions.To; n > 0 {
		parts = append(parts, output.PartitionCount(n))
	}
	if n := t.Replicas.To; n > 0 {
		parts = append(parts, output.Count(n, "replica"))
	}
	if len(parts) == 0 {
		return ""
	}
	return ": " + strings.Join(parts, ", ")
}

func writeNumber(to io.Writer, name string, c *declared.NumberChange) {
	if c != nil {
		output.Fprintf(to, "    %s: %d -> %d\n", name, c.From, c.To)
	}
}

// configText formats a config value so that an unset value and an empty value are distinguishable.
func configText(value *string) string {
	switch {
	case value == nil:
		return "(default)"
	case *value == "":
		return `""`
	}
	return *value
}

// irreversibleChanges describes the changes in a plan that cannot be undone. It returns an empty string if there are none.
func irreversibleChanges(p *declared.Plan) string {
	var topics, records, grown, users, acls, guardrails, parts []string
	for _, t := range p.Topics {
		if t.Action == declared.Delete {
			topics = append(topics, t.Name)
		} else if len(t.DataLoss) > 0 {
			records = append(records, t.Name)
		}
		if t.Action == declared.Change && t.Partitions != nil {
			grown = append(grown, t.Name)
		}
	}
	for _, u := range p.Users {
		if u.Action == declared.Delete {
			users = append(users, u.Name)
		}
	}
	for _, a := range p.ACLs {
		if a.Action == declared.Delete {
			acls = append(acls, reconcile.DeclaredACL(a.ACL).String())
		}
	}
	for _, g := range p.Guardrails {
		if g.Action == declared.Delete {
			guardrails = append(guardrails, g.Name)
		}
	}
	add := func(prefix, noun string, names []string) {
		if len(names) > 0 {
			parts = append(parts, prefix+cli.Named(noun, names))
		}
	}
	add("deletes ", "topic", topics)
	add("deletes records of ", "topic", records)
	add("permanently adds partitions to ", "topic", grown)
	add("deletes ", "user", users)
	add("deletes ", "ACL", acls)
	add("deletes ", "guardrail", guardrails)
	return strings.Join(parts, " and ")
}
