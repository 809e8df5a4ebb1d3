package loss

import "iter"

// MaxPerRequest limits the losses in a request or a response.
const MaxPerRequest = 1000

// Report is the document of a ReportLosses request, with which a node hands its losses to the active controller. The response has no document.
type Report struct {
	Losses []Loss `json:"losses"`
}

// Query is the document of a DescribeLosses request.
type Query struct {
	// Kept selects the losses that the receiving broker keeps because no controller has recorded them. Otherwise the active controller responds.
	Kept bool `json:"kept,omitempty"`
	// Local selects the losses in the receiving broker's copy of the metadata, for the case that the active controller does not know the request.
	Local bool `json:"local,omitempty"`
	// After is the key of the last loss in the previous response.
	After string `json:"after,omitempty"`
}

// Page is the document of a DescribeLosses response. Its losses are ordered by the text of their keys.
type Page struct {
	Losses []Loss `json:"losses"`
	// More is true if further losses follow.
	More bool `json:"more,omitempty"`
}

// PageOf returns the page of sorted that a query selects. It reads at most one loss beyond the page.
func PageOf(sorted iter.Seq[Loss], q Query) Page {
	page := Page{Losses: []Loss{}}
	for l := range sorted {
		if l.String() <= q.After {
			continue
		}
		if page.More = len(page.Losses) == MaxPerRequest; page.More {
			break
		}
		page.Losses = append(page.Losses, l)
	}
	return page
}

// Change is the document of an AlterLosses request. The response has no document.
type Change struct {
	// Kept has the same meaning as in a Query.
	Kept bool `json:"kept,omitempty"`
	// Losses are the entries as the operator has reviewed them. The request fails if one has changed since, so that no loss is accepted or cleared unseen.
	Losses []Loss `json:"losses"`
}

// The subject of an AlterLosses request is its action.
const (
	// AcceptSubject lets partitions continue with their best logs. Only the active controller supports it.
	AcceptSubject = "accept"
	ClearSubject  = "clear"
)
