package protocol

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/problem"
)

// ProblemsQuery is the document of a DescribeProblems request. The response's document is a list of problem.Problem.
type ProblemsQuery struct {
	// ActiveController requests the active controller's problems instead of the receiving node's. A broker forwards such a request, and a standby
	// controller responds with NOT_CONTROLLER.
	ActiveController bool `json:"active_controller,omitempty"`
}

// ReadProblemsQuery decodes the document of a DescribeProblems request.
func ReadProblemsQuery(r *Request) (q ProblemsQuery, err error) {
	if err := r.Body.(*DocumentRequest).Decode(&q); err != nil {
		return q, err
	}
	return q, nil
}

// ProblemsResponse returns the response to a DescribeProblems request, within the limits of problem.Report.
func ProblemsResponse(r *Request, problems []problem.Problem) kmsg.Response {
	document, err := json.Marshal(problem.Report(problems))
	if err != nil {
		return Failure(r, err)
	}
	resp := r.Response().(*DocumentResponse)
	resp.Document = document
	return resp
}

// ProblemRelays is the Data of the active controller's response. It lists the nodes that have fetched recently, so that a client can tell a standby
// without problems from one whose problems are unknown.
type ProblemRelays struct {
	// Complete lists the standbys that relay all of their problems, and Partial all other nodes.
	Complete []int32 `json:"complete,omitempty"`
	Partial  []int32 `json:"partial,omitempty"`
}

// RelayedProblemsResponse is like ProblemsResponse, for a report that includes the problems of the standbys.
func RelayedProblemsResponse(r *Request, problems []problem.Problem, relays ProblemRelays) kmsg.Response {
	data, err := json.Marshal(relays)
	if err != nil {
		return Failure(r, err)
	}
	resp := ProblemsResponse(r, problems).(*DocumentResponse)
	resp.Data = data
	return resp
}
