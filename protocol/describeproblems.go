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
