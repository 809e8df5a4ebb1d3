package clientpages

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"kvorum/admin/clients"
	"kvorum/console/markup"
	"kvorum/console/web"
	documents "kvorum/protocol/clients"
)

func render(query string, report *clients.Report) string {
	return string(markup.Inner("", showClient(&web.Request{Request: httptest.NewRequest(http.MethodGet, clientPath+query, nil)}, report)))
}

func TestHighlightedColumnsSortByValue(t *testing.T) {
	report := &clients.Report{Complete: true, Clients: []clients.Client{{Details: &clients.Details{APIs: []documents.API{
		{Name: "Fetch", Activity: clients.Activity{Failed: 2000, ThrottleMicros: 2e6}},
		{Name: "Produce", Activity: clients.Activity{Failed: 10_000, ThrottleMicros: 10e6}},
	}}}}}
	for _, column := range []string{"errors", "throttled"} {
		if page := render("?apis.sort=-"+column, report); strings.Index(page, ">Produce<") > strings.Index(page, ">Fetch<") {
			t.Errorf("sorted by %s, the highest value is not first: %s", column, page)
		}
	}
}

func TestClientOfIncompleteReportIsMarked(t *testing.T) {
	page := render("", &clients.Report{Gaps: []clients.Gap{{Message: "broker 2 failed"}}, Clients: []clients.Client{{Details: &clients.Details{}}}})
	if !strings.Contains(page, ">incomplete<") || !strings.Contains(page, "may push") || strings.Contains(page, "pushes no metrics") {
		t.Errorf("want marked figures, and no claim that the client pushes nothing: %s", page)
	}
}
