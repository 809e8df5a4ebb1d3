package console

import (
	"net/http"

	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

// explainStatus returns the headline and the next step for the HTTP status of a failed request.
func explainStatus(status int) (headline, next string) {
	switch status {
	case http.StatusNotFound:
		return "Not found", "Check the address. The resource may have been deleted, or you may not be authorized to see it."
	case http.StatusForbidden:
		return "Access denied", "If you need access, send this message to a cluster administrator."
	case http.StatusBadRequest:
		return "Invalid request", "Go back, correct the input and try again."
	case http.StatusBadGateway:
		return "Cluster request failed", "Try again. If the error persists, check the cluster's health and the console's connection to the brokers."
	}
	return http.StatusText(status), "Try again later."
}

// failurePanel renders an error with its next step. title is nil if the page's own title is the headline.
func failurePanel(r *http.Request, status int, why, under string, title markup.Part) markup.Part {
	if sessionOf(r.Context()) == nil { // Every link would fail in the same way, and the message says how to get access.
		return markup.El("section", markup.Class("failure"), markup.El("p", markup.A("role", "alert"), widget.Prose(why)))
	}
	_, next := explainStatus(status)
	var buttons markup.Parts
	switch {
	case r.Method != http.MethodGet, status == http.StatusBadRequest:
		// live.js uses the browser's history instead of the link, which restores what the user typed.
		buttons = append(buttons, markup.El("a", markup.Class("button primary"), markup.Local("href", sectionPath(under)), markup.A("data-back", ""),
			markup.Text("Go back")))
	case status >= http.StatusInternalServerError:
		buttons = append(buttons, markup.El("a", markup.Class("button primary"), markup.Local("href", "?"+r.URL.RawQuery), markup.Text("Try again")))
	}
	switch path := sectionPath(under); {
	case path != "/" && path != r.URL.Path:
		buttons = append(buttons, widget.ButtonLink("Go to "+under, path))
	case r.URL.Path != "/":
		buttons = append(buttons, widget.ButtonLink("Go to Cluster", "/"))
	}
	return markup.El("section", markup.Class("failure"), title, problem(why), markup.El("p", markup.Text(next)),
		markup.El("div", markup.Class("toolbar"), buttons))
}

// loadFailure renders the error that replaces the content of a page.
func loadFailure(r *http.Request, status int, why, under string) markup.Part {
	headline, _ := explainStatus(status)
	return failurePanel(r, status, why, under, markup.El("h2", markup.Text(headline)))
}

// fail responds with an error, as JSON or HTML depending on the request.
func (c *Console) fail(w http.ResponseWriter, r *http.Request, status int, why string) {
	c.failUnder(w, r, status, why, "")
}

// failUnder is like fail, for a request that belongs to a navigation entry.
func (c *Console) failUnder(w http.ResponseWriter, r *http.Request, status int, why, under string) {
	if web.IsAPIRequest(r) {
		writeJSON(w, status, map[string]string{"error": why})
		return
	}
	headline, _ := explainStatus(status)
	c.write(w, status, c.layout(r, headline, under, failurePanel(r, status, why, under, nil)))
}

func problem(why string) markup.Part {
	return markup.El("p", markup.Class("problem"), markup.A("role", "alert"), markup.Text(why))
}
