package protocol

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/problem"
	"kvorum/protocol/owntag"
)

// maxRelayedBytes limits the value of owntag.Problems. It holds about 30 problems.
const maxRelayedBytes = 16 << 10

// SetRelayedProblems adds as many problems as fit to a Fetch request for the metadata log. It omits warnings first.
func SetRelayedProblems(req *kmsg.FetchRequest, problems []problem.Problem) {
	req.UnknownTags.Set(owntag.AllProblems, nil)
	for problems = problem.Report(problems); len(problems) > 0; problems = problems[:len(problems)-1] {
		if document, err := json.Marshal(problems); err == nil && len(document) <= maxRelayedBytes {
			req.UnknownTags.Set(owntag.Problems, document)
			return
		}
	}
}

// RelayedProblems returns the problems that SetRelayedProblems has added.
func RelayedProblems(req *kmsg.FetchRequest) (problems []problem.Problem) {
	document, _ := Tagged(&req.UnknownTags, owntag.Problems)
	if len(document) == 0 || jsondoc.Request(maxRelayedBytes).Decode(document, &problems) != nil {
		return nil
	}
	return problem.Report(problems)
}

// RelaysAllProblems reports whether the sender of a Fetch request has called SetRelayedProblems with all of its problems. Release 0.10.0 relays only some.
func RelaysAllProblems(req *kmsg.FetchRequest) bool {
	_, ok := Tagged(&req.UnknownTags, owntag.AllProblems)
	return ok
}
