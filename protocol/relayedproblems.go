package protocol

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/problem"
)

const (
	// tagProblems is a tagged field of a standby controller's Fetch request. It holds a JSON list of problem.Problem, which the active controller adds
	// to its own report. On a secured cluster, an administrator cannot connect to a dedicated controller.
	tagProblems = 20015
	// maxRelayedBytes limits that field. It holds about 30 problems.
	maxRelayedBytes = 16 << 10
)

// SetRelayedProblems adds as many problems as fit to a Fetch request for the metadata log. It omits warnings first.
func SetRelayedProblems(req *kmsg.FetchRequest, problems []problem.Problem) {
	for problems = problem.Report(problems); len(problems) > 0; problems = problems[:len(problems)-1] {
		if document, err := json.Marshal(problems); err == nil && len(document) <= maxRelayedBytes {
			req.UnknownTags.Set(tagProblems, document)
			return
		}
	}
}

// RelayedProblems returns the problems that SetRelayedProblems has added.
func RelayedProblems(req *kmsg.FetchRequest) (problems []problem.Problem) {
	document, _ := Tagged(&req.UnknownTags, tagProblems)
	if len(document) == 0 || jsondoc.Request(maxRelayedBytes).Decode(document, &problems) != nil {
		return nil
	}
	return problem.Report(problems)
}
