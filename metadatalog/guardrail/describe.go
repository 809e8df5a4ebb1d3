package guardrail

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// maxListed limits the violations, and the partition totals, that a report lists. Its counts are always complete.
const maxListed = 5000

// Query is the document of a DescribeGuardrails request. A broker answers from its own image, unless NeedsController is true.
type Query struct {
	// Names selects rules. If it is empty, all rules are selected.
	Names []string `json:"names,omitempty"`
	// Check requests a report of the existing violations from the active controller.
	Check bool `json:"check,omitempty"`
	// Candidate, if not nil, replaces the stored rules. It shows what a rule would report before the rule is set.
	Candidate *Rule `json:"candidate,omitempty"`
	// Deletions lists topics for which to report whether the rules would reject a deletion by the sender. DeleteTopics has no validate-only mode.
	// If it is set, the other fields are ignored and the response has no rules, so the sender needs no permission on the cluster.
	Deletions []string `json:"deletions,omitempty"`
	// Planned lists changes for which to report whether the selected rules, or Candidate, would reject them from the sender. It covers what a
	// validate-only request cannot: a rule that is not set yet, and a reassignment.
	Planned []Planned `json:"planned,omitempty"`
}

// NeedsController reports whether the response depends on the active controller's defaults. Such a query can visit every topic.
func (q *Query) NeedsController() bool { return q.Check || len(q.Planned) > 0 }

// Description is the document of a DescribeGuardrails response.
type Description struct {
	Rules   []Rule    `json:"guardrails"`
	Invalid []Invalid `json:"invalid,omitempty"`
	// Report is set if the query has Check.
	Report *Report `json:"report,omitempty"`
	// Rejected maps each topic in the query's Deletions or Planned whose change would be rejected to the error message.
	Rejected map[string]string `json:"rejected,omitempty"`
}

// Report lists the violations in the current state of a cluster.
type Report struct {
	Summaries []Summary `json:"guardrails"`
	// Violations is sorted by topic, and is preceded by the violations of partition totals.
	Violations        []Violation `json:"violations"`
	OmittedViolations int         `json:"omitted_violations,omitempty"`
	// Usage lists the partition totals for the rules that limit them, largest first.
	Usage        []Usage `json:"usage,omitempty"`
	OmittedUsage int     `json:"omitted_usage,omitempty"`
}

// Summary counts the results for one rule.
type Summary struct {
	Rule string `json:"guardrail"`
	Mode Mode   `json:"mode"`
	// Topics is the number of topics that the rule selects.
	Topics     int `json:"topics"`
	Violations int `json:"violations"`
	// WithoutOwner is the number of topics that could not be checked completely, because the rule depends on an owner that is not stored.
	WithoutOwner int `json:"topics_without_owner"`
}

// Usage is the number of partitions that count toward one rule's limit for one owner.
type Usage struct {
	Rule       string `json:"guardrail"`
	Owner      string `json:"owner"`
	Partitions int    `json:"partitions"`
	Limit      int    `json:"limit"`
}

// ReadQuery decodes a DescribeGuardrails request.
func ReadQuery(document []byte) (*Query, *errcode.Error) {
	q := new(Query)
	if err := readDocument("DescribeGuardrails", document, q); err != nil {
		return nil, err
	}
	if len(q.Names) > MaxRules || len(q.Deletions)+len(q.Planned) > MaxTopics {
		return nil, errcode.New(errcode.InvalidRequest, "A DescribeGuardrails request may name at most %d guardrails and %d topics.", MaxRules, MaxTopics)
	}
	return q, nil
}

// Respond returns the response to a DescribeGuardrails request. See Describe.
func Respond(r *protocol.Request, im *image.Image, static map[string]string, principal string, q *Query) kmsg.Response {
	d, err := Describe(im, static, principal, q)
	if err != nil {
		return protocol.Failure(r, err)
	}
	resp := r.Response().(*protocol.DocumentResponse)
	resp.Document = []byte(encode(d))
	return resp
}

// Describe answers a query from principal. static holds the controller's properties, and is needed only if the query needs the controller.
func Describe(im *image.Image, static map[string]string, principal string, q *Query) (*Description, *errcode.Error) {
	checker := NewChecker(im, static, principal, nil)
	if len(q.Deletions) > 0 {
		deletions := make([]Planned, len(q.Deletions))
		for i, topic := range q.Deletions {
			deletions[i] = Planned{Name: topic, Delete: true}
		}
		return &Description{Rules: []Rule{}, Rejected: checker.preview(deletions)}, nil
	}
	set, err := q.selectRules(checker.set)
	if err != nil {
		return nil, err
	}
	d := &Description{Rules: []Rule{}, Invalid: set.invalid}
	for _, r := range set.rules {
		d.Rules = append(d.Rules, r.Rule)
	}
	if q.Check {
		d.Report = set.report(&checker.view)
	}
	if len(q.Planned) > 0 {
		d.Rejected = newChecker(checker.view, principal, &Cache{set: set, shards: map[int]shardTotals{}}).preview(q.Planned)
	}
	return d, nil
}

func (q *Query) selectRules(all *ruleSet) (*ruleSet, *errcode.Error) {
	if q.Candidate != nil {
		r, err := compile(*q.Candidate)
		if err != nil {
			return nil, errcode.New(errcode.InvalidRequest, "%s", err)
		}
		return &ruleSet{rules: []*compiled{r}}, nil
	}
	if len(q.Names) == 0 {
		return all, nil
	}
	set := &ruleSet{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(q.Names))) {
		if i := slices.IndexFunc(all.rules, func(r *compiled) bool { return r.Name == name }); i >= 0 {
			set.rules = append(set.rules, all.rules[i])
		} else if i := slices.IndexFunc(all.invalid, func(r Invalid) bool { return r.Name == name }); i >= 0 {
			set.invalid = append(set.invalid, all.invalid[i])
		} else {
			return nil, notFound(name)
		}
	}
	return set, nil
}

// report checks every topic. The owner of a topic stands in for the principal of a request.
func (s *ruleSet) report(v *view) *Report {
	report := &Report{Summaries: make([]Summary, len(s.rules)), Violations: []Violation{}}
	for i, r := range s.rules {
		report.Summaries[i] = Summary{Rule: r.Name, Mode: r.Mode}
	}
	if len(s.rules) == 0 {
		return report
	}
	totals := map[account]int{}
	var listed []Violation
	for t := range v.im.TopicsByName("") {
		state, owner := v.state(t), Owner(v.im, t.ID)
		s.charge(totals, v, t.Name, owner, state.Partitions)
		for i, r := range s.rules {
			for _, found := range r.checkExisting(v, state, owner, &report.Summaries[i]) {
				if report.Summaries[i].Violations++; len(listed) < maxListed {
					found.Owner = owner
					listed = append(listed, found)
				}
			}
		}
	}
	s.reportTotals(report, totals)
	report.Violations = append(report.Violations, listed...)
	report.Violations = report.Violations[:min(len(report.Violations), maxListed)]
	for i := range report.Violations {
		report.Violations[i].Description = ""
	}
	report.OmittedViolations = -len(report.Violations)
	for _, summary := range report.Summaries {
		report.OmittedViolations += summary.Violations
	}
	return report
}

func (v *view) state(t *image.Topic) Topic {
	state := Topic{Name: t.Name, Partitions: t.PartitionCount(), ReplicationFactor: math.MaxInt, Configs: v.configs(topicResource(t.Name))}
	for _, p := range t.Partitions() {
		state.ReplicationFactor = min(state.ReplicationFactor, len(p.Replicas)-len(p.Removing))
	}
	return state
}

// checkExisting returns the violations of a topic, and counts the topic in the summary.
func (c *compiled) checkExisting(v *view, t Topic, owner string, summary *Summary) (found []Violation) {
	switch {
	case !v.constrains(c, t.Name), owner != "" && !c.selectsPrincipal(owner):
		return nil
	case owner == "" && len(c.principals) > 0 && !slices.Contains(c.Principals, "*"):
		summary.WithoutOwner++
		return nil
	}
	summary.Topics++
	nameUnknown := owner == "" && c.namesDependOnUser()
	if nameUnknown || owner == "" && c.MaxPartitionsPerPrincipal > 0 {
		summary.WithoutOwner++
	}
	if !nameUnknown && !v.isInternal(t.Name) {
		found = c.checkName(found, t.Name, owner)
	}
	return c.checkState(found, t, v)
}

func (s *ruleSet) reportTotals(report *Report, totals map[account]int) {
	accounts := slices.SortedFunc(maps.Keys(totals), func(a, b account) int {
		return cmp.Or(cmp.Compare(totals[b], totals[a]), cmp.Compare(a.rule, b.rule), cmp.Compare(a.owner, b.owner))
	})
	for _, of := range accounts {
		i := slices.IndexFunc(s.rules, func(r *compiled) bool { return r.Name == of.rule })
		found := s.rules[i].checkTotal(nil, of.owner, totals[of])
		report.Summaries[i].Violations += len(found)
		report.Violations = append(report.Violations, found...)
		if len(report.Usage) < maxListed {
			report.Usage = append(report.Usage, Usage{of.rule, of.owner, totals[of], s.rules[i].MaxPartitionsPerPrincipal})
		}
	}
	report.OmittedUsage = len(accounts) - len(report.Usage)
}
