package main_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/advice"
	"kvorum/admin/failure"
	cliadvice "kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/output"
)

// checkHealth is the value that package advice must use.
const checkHealth = "run `kvorum cluster health` to find the unavailable brokers and partitions"

type advised struct {
	text  string
	inner error
	step  advice.Step
}

func (a *advised) Error() string { return a.text }

func (a *advised) Unwrap() error { return a.inner }

func (a *advised) Advice() advice.Advice { return advice.Advice{Step: a.step} }

// TestAdviceFollowsItsError checks that advice follows the error that it belongs to, even in the middle of a message.
func TestAdviceFollowsItsError(t *testing.T) {
	none := &advised{"broker 7 not found", nil, advice.ListBrokers}
	const shown = "broker 7 not found: list the brokers with `kvorum cluster brokers`"
	for want, err := range map[string]error{
		"plain":                                  errors.New("plain"),
		shown:                                    none,
		"alter: " + shown + "; try again":        fmt.Errorf("alter: %w; try again", none),
		shown + "\n" + shown:                     errors.Join(none, none),
		"other message (--topics)":               &advised{"other message", none, advice.NameTopics},
		"is it running? " + "use --take-pending": &advised{"is it running?", nil, advice.TakePending},
		"a: " + shown + ": run `kvorum cluster health` for details": &advised{"a: broker 7 not found", none, advice.ShowHealth},
	} {
		if got := cliadvice.Message(err); got != want {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	}
}

func TestOnlyJoinedErrorsStartNewLines(t *testing.T) {
	err := fmt.Errorf("group %s: %w", "a\nb", output.MultilineError("c\nd", "e"))
	for _, err := range []error{err, cliadvice.Unhealthy(err)} {
		if got, want := cliadvice.Message(err), `group a\nb: c\nd`+"\ne"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestExplainAddsOneActionToEachError(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: errors.New("refused")}
	shards := &kadm.ShardErrors{Name: "ListOffsets", Errs: []kadm.ShardError{
		{Err: refused, Broker: kadm.BrokerDetail{NodeID: 3}}, {Err: refused, Broker: kadm.BrokerDetail{NodeID: 2}},
	}}
	timeout := fmt.Errorf("list: %w", context.DeadlineExceeded)
	const timedOut = "list: context deadline exceeded: check `kvorum cluster health`, or increase --timeout"
	for want, err := range map[string]error{
		"list: the ListOffsets request failed on brokers 2, 3: dial: refused: " + checkHealth: fmt.Errorf("list: %w", shards),
		timedOut + "\nplain":            errors.Join(timeout, errors.New("plain")),
		"plain\n" + timedOut:            failure.Failures{"a": errors.New("plain"), "b": timeout},
		"slow (--topics)":               &advised{"slow", timeout, advice.NameTopics},
		`Get "registry": dial: refused`: &url.Error{Op: "Get", URL: "registry", Err: refused},
		kerr.UnsupportedCompressionType.Error() + " Choose another codec with -z": kerr.UnsupportedCompressionType,
	} {
		if got := cliadvice.Message(cliadvice.Explain(err)); got != want {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	}
}
