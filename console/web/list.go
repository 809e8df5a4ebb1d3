package web

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvorum/console/markup"
	"kvorum/console/widget"
)

// shownRows is the number of rows in a response of the JSON API.
const shownRows = 200

// Rows is one page of a list, with its position in the list.
type Rows[T any] struct {
	Total int `json:"total"`
	From  int `json:"from"`
	Items []T `json:"items"`
}

// Matching returns the items whose names contain ?q=.
func Matching[T any](v *Request, all []T, name func(T) string) []T {
	q := strings.ToLower(v.URL.Query().Get("q"))
	return slices.DeleteFunc(slices.Clone(all), func(t T) bool { return !strings.Contains(strings.ToLower(name(t)), q) })
}

// firstRow returns ?from=.
func firstRow(v *Request) (int, error) {
	text := v.URL.Query().Get("from")
	if text == "" {
		return 0, nil
	}
	from, err := strconv.Atoi(text)
	if err != nil || from < 0 {
		return 0, BadRequest(fmt.Errorf("invalid from=%q: must be a row number", text))
	}
	return from, nil
}

// rowsFrom returns up to size items, starting at row from.
func rowsFrom[T any](all []T, from, size int) Rows[T] {
	from = min(from, len(all))
	return Rows[T]{len(all), from, all[from:min(from+size, len(all))]}
}

// Orders maps the key of each column of a list to the comparison that sorts by it.
type Orders[T any] map[string]func(a, b *T) int

// Page sorts the whole list by ?sort= and returns the rows that start at ?from=. Items that compare equal keep their order.
func (o Orders[T]) Page(v *Request, all []*T) (Rows[*T], error) {
	from, err := firstRow(v)
	if err != nil {
		return Rows[*T]{}, err
	}
	if paging := v.Paging(""); paging.Sort != "" {
		compare := o[paging.Sort]
		if compare == nil {
			keys := strings.Join(slices.Sorted(maps.Keys(o)), ", ")
			return Rows[*T]{}, BadRequest(fmt.Errorf("invalid sort=%.50q: use one of %s, with a leading - for descending order", paging.Sort, keys))
		}
		slices.SortStableFunc(all, func(a, b *T) int {
			if paging.Descending {
				a, b = b, a
			}
			return compare(a, b)
		})
	}
	if IsAPIRequest(v.Request) {
		return rowsFrom(all, from, shownRows), nil
	}
	if from >= len(all) { // The list has shrunk since the link was rendered.
		from = widget.LastPageStart(len(all))
	}
	return rowsFrom(all, from, widget.PageRows), nil
}

// Paging returns the sort order and the page of the table with the given ID.
func (v *Request) Paging(id string) widget.Paging { return widget.PagingOf(v.URL.Query(), id) }

// ListTable renders the rows that Orders.Page selected.
func ListTable[T any](v *Request, r Rows[*T], caption, empty string, columns []widget.Column, cells func(*T) []markup.Part) markup.Part {
	lines := make([][]markup.Part, len(r.Items))
	for i, item := range r.Items {
		lines[i] = cells(item)
	}
	if v.URL.Query().Get("q") != "" {
		empty = "No names match the filter."
	}
	paging := v.Paging("")
	paging.From = r.From
	return paging.Page(caption, empty, columns, lines, r.Total)
}

// NameFilter renders the search form of a list. A search keeps the sort order.
func NameFilter(v *Request, more ...markup.Part) markup.Part {
	query := v.URL.Query()
	if order := query.Get("sort"); order != "" {
		more = append(more, widget.Hidden("sort", order))
	}
	input := markup.El("input", markup.A("type", "search"), markup.A("name", "q"), markup.A("value", query.Get("q")))
	return markup.El("form", markup.A("role", "search"), markup.El("label", markup.Text("Name contains"), input), markup.Parts(more),
		markup.El("button", markup.Text("Search")))
}

// Partial renders a sum, and marks it if it omits partitions, replicas or groups that did not report.
func Partial(sum widget.Quantity, incomplete bool) markup.Part {
	if !incomplete || sum.Value < 0 {
		return sum
	}
	return markup.Parts{widget.Badge("warn", "incomplete"), markup.Text(" "), sum}
}

// Paginate returns the items whose names contain ?q=, starting at row ?from=.
func Paginate[T any](v *Request, all []T, name func(T) string) (Rows[T], error) {
	from, err := firstRow(v)
	return rowsFrom(Matching(v, all, name), from, shownRows), err
}

// VisibleItems sorts all and returns the items on the current page, so that a page with several long tables builds only the visible rows.
func VisibleItems[T any](paging *widget.Paging, all []T, by map[string]func(a, b T) int) []T {
	if compare := by[paging.Sort]; compare != nil {
		slices.SortStableFunc(all, compare)
		if paging.Descending {
			slices.Reverse(all)
		}
	}
	paging.From = min(paging.From, widget.LastPageStart(len(all)))
	return rowsFrom(all, paging.From, widget.PageRows).Items
}

// WithOptional hides the named columns on narrow screens.
func WithOptional(columns []widget.Column, names ...string) []widget.Column {
	for i := range columns {
		columns[i].Optional = slices.Contains(names, columns[i].Name)
	}
	return columns
}
