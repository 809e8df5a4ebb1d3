package consumer

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/internal/bounded/regex"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/rebalancelog"
)

const (
	// maxExpression is the length of the longest string in a record key, where the coordinator stores each regular expression.
	maxExpression = 1<<15 - 1
	// maxExpressions limits the number of distinct expressions in a group. Members nearly always share one expression.
	maxExpressions = 100
	// maxBytes limits the total size of the members' metadata, as in classic groups. 1,000 members that each subscribe to 1,000 topics use a tenth of
	// the limit.
	maxBytes = 256 << 20

	// minRefreshMs is the minimum interval between expression lookups after topics are created
	// (GroupMetadataManager.REGEX_BATCH_REFRESH_MIN_INTERVAL_MS). lookUpMs is the timeout of a lookup.
	minRefreshMs = 10_000
	lookUpMs     = 120_000
)

// checkLimits checks a member's new metadata against the group's limits.
func (g *Group) checkLimits(old, next *Member) error {
	if g.bytes-old.size()+next.size() > maxBytes && next.size() > old.size() {
		return errcode.New(errcode.GroupMaxSizeReached, "The subscriptions of the group's members take more than %d bytes.", maxBytes)
	}
	e := next.expression()
	if e == "" || g.expressions.Has(e) {
		return nil
	}
	if g.expressions.Len() >= maxExpressions {
		return errcode.New(errcode.InvalidRegularExpression, "The members of the group subscribe to %d regular expressions already.", maxExpressions)
	}
	return CheckExpression(e)
}

// CheckExpression rejects a regular expression that is invalid or too expensive.
func CheckExpression(e string) error {
	if why := ExpressionProblem(e); why != "" {
		return errcode.New(errcode.InvalidRegularExpression, "SubscribedTopicRegex `%.200s` is not a valid regular expression: %s.", e, why)
	}
	return nil
}

// ExpressionProblem returns the reason why a regular expression cannot be used in a subscription, or "" if it is valid.
func ExpressionProblem(e string) string {
	if len(e) > maxExpression {
		return regex.ErrTooLong.Error()
	}
	_, err := regex.Remote.Parse(e)
	if syntaxErr, ok := errors.AsType[*syntax.Error](err); ok {
		return syntaxErr.Code.String() // Apache Kafka's wording, which does not repeat the expression
	} else if err != nil {
		return err.Error()
	}
	return ""
}

// LookUp is a task that asks the shell to resolve regular expressions against the topics that the client is authorized to describe. The shell reports
// the result with a LookUpResult event.
type LookUp struct {
	Group       string
	Client      kind.Client
	Expressions []string
}

// LookUpResult holds the topics that each regular expression matches at a metadata offset.
type LookUpResult struct {
	Topics map[string][]string // sorted topic names by expression
	Offset kafka.Offset
	AtMs   int64
}

// Match returns the topics whose whole name matches each regular expression. It can be slow, so it polls stop and returns nil if stop returns true.
func Match(lookup LookUp, topics *kind.Topics, stop func() bool) map[string][]string {
	found := map[string][]string{}
	compiled := map[string]*regexp.Regexp{}
	for _, e := range lookup.Expressions {
		found[e] = nil
		if c, err := regex.Remote.CompileWhole(e); err == nil { // validated earlier, but possibly by Apache Kafka
			compiled[e] = c
		}
	}
	for name := range topics.Names() {
		if stop() {
			return nil
		}
		allowed, checked := lookup.Client.CanDescribe == nil, lookup.Client.CanDescribe == nil
		for e, c := range compiled {
			if !c.MatchString(name) {
				continue
			}
			if !checked {
				allowed, checked = lookup.Client.CanDescribe(name), true
			}
			if allowed {
				found[e] = append(found[e], name)
			}
		}
	}
	return found
}

// lookUp requests a lookup if there are new expressions or new topics, or if the refresh interval has elapsed
// (GroupMetadataManager.maybeUpdateRegularExpressions).
func (g *Group) lookUp(t *kind.Turn) {
	if g.expressions.Len() == 0 || t.NowMs < g.resolving {
		return
	}
	_, last, resolved := g.resolved.GetAt(0) // all expressions are resolved together, so any entry has the last lookup time
	if resolved && t.Age(last.AtMs) <= minRefreshMs {
		return
	}
	if g.resolved.Len() == g.expressions.Len() && !t.Topics.CreatedSince(kafka.Offset(last.Offset)) &&
		t.Age(last.AtMs) <= rules(t).ExpressionRefreshMs {
		return
	}
	g.resolving = t.NowMs + lookUpMs
	t.Do(LookUp{Group: g.id, Client: t.Client, Expressions: g.expressions.Keys()})
}

// HandleEvent implements kind.Group. It applies the result of an expression lookup.
func (g *Group) HandleEvent(t *kind.Turn, e any) {
	found, ok := e.(LookUpResult)
	if !ok {
		return
	}
	g.resolving = 0
	bump := false
	for _, expression := range g.expressions.Keys() {
		topics, included := found.Topics[expression]
		if !included {
			continue
		}
		old := g.resolved.Find(expression)
		if old == nil && len(topics) > 0 || old != nil && !slices.Equal(old.Topics, topics) {
			t.AddCause(rebalancelog.Cause{Why: rebalancelog.Topics, Detail: fmt.Sprintf("%.100s now matches %d topics", expression, len(topics))})
			bump = true
		}
		now := Resolved{Topics: topics, Offset: int64(found.Offset), AtMs: found.AtMs}
		t.Write(kind.Key{Type: typeExpression, Group: g.id, Part: expression}, now.value())
	}
	g.refresh(t, bump)
}
