package widget

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"kvorum/console/markup"
)

// PageRows is the number of rows on one page of a table. Browsers are slow to lay out long tables.
const PageRows = 50

// LastPageStart returns the index of the first row on the last page of a table with total rows.
func LastPageStart(total int) int { return max(total-1, 0) / PageRows * PageRows }

// Paging is the sort order and the current page of one table. It is stored in the URL, so that it survives refreshes and can be shared.
type Paging struct {
	// Sort is the Key of the column to sort by, or "" for the table's own order.
	Sort       string
	Descending bool
	// From is the index of the first row on the page.
	From int

	query  url.Values
	prefix string
}

// PagingOf reads the parameters sort and from. A sort key that starts with "-" selects descending order. If a page has several tables, each passes its own
// id, and the parameters are named ID.sort and ID.from. Invalid values select the first page in the table's own order.
func PagingOf(query url.Values, id string) Paging {
	p := Paging{query: query}
	if id != "" {
		p.prefix = id + "."
	}
	p.Sort, p.Descending = strings.CutPrefix(query.Get(p.prefix+"sort"), "-")
	if from, err := strconv.Atoi(query.Get(p.prefix + "from")); err == nil {
		p.From = max(from, 0)
	}
	return p
}

// Table sorts all rows of a table and renders the current page. A cell sorts by its first Quantity, or else by its text.
func (p Paging) Table(caption, empty string, columns []Column, rows [][]markup.Part) markup.Part {
	if by := slices.IndexFunc(columns, func(c Column) bool { return p.Sort != "" && c.Key() == p.Sort }); by >= 0 {
		rows = sortRows(rows, by, p.Descending)
	}
	if p.From >= len(rows) { // The table has shrunk since the link was rendered.
		p.From = LastPageStart(len(rows))
	}
	return p.Page(caption, empty, columns, rows[p.From:min(p.From+PageRows, len(rows))], len(rows))
}

// Page renders one page of a table with total rows. The caller has sorted the table and selected at most PageRows rows, starting at p.From.
func (p Paging) Page(caption, empty string, columns []Column, rows [][]markup.Part, total int) markup.Part {
	if len(rows) == total {
		return render(caption, empty, columns, rows, p.header, nil)
	}
	var links markup.Parts
	if len(rows) > 0 {
		links = append(links, markup.El("span", Grouped(p.From+1), markup.Text(" to "), Grouped(p.From+len(rows)), markup.Text(" of "), Grouped(total)))
	}
	if p.From > 0 {
		links = append(links, p.pageLink("First", 0), p.pageLink("Previous", max(p.From-PageRows, 0)))
	}
	if end := p.From + len(rows); end < total {
		links = append(links, p.pageLink("Next", end), p.pageLink("Last", max(end, LastPageStart(total))))
	}
	return render(caption, empty, columns, rows, p.header, markup.El("nav", markup.Class("pages"), markup.A("aria-label", "Pages of "+caption), links))
}

// header renders the link that sorts by a column, or that reverses the order if the table is already sorted by that column.
func (p Paging) header(c Column) markup.Part {
	if c.Unsorted || c.Name == "" {
		return markup.Text(c.Name)
	}
	next, descending := c.Key(), c.Number
	var order markup.Part
	if p.Sort == c.Key() {
		descending, order = !p.Descending, markup.A("aria-sort", "ascending")
		if p.Descending {
			order = markup.A("aria-sort", "descending")
		}
	}
	if descending {
		next = "-" + next
	}
	query := p.cloneQuery()
	query.Set(p.prefix+"sort", next)
	query.Del(p.prefix + "from")
	return markup.Parts{order, markup.El("a", markup.Local("href", "?"+query.Encode()), markup.Text(c.Name))}
}

func (p Paging) pageLink(text string, from int) markup.Part {
	query := p.cloneQuery()
	query.Set(p.prefix+"from", strconv.Itoa(from))
	return markup.El("a", markup.Local("href", "?"+query.Encode()), markup.Text(text))
}

func (p Paging) cloneQuery() url.Values {
	query := url.Values{}
	maps.Copy(query, p.query)
	return query
}

// sortKey orders the cells of a column: numbers by value, followed by texts in alphabetical order.
type sortKey struct {
	number int64
	text   string // empty for a number
}

func sortRows(rows [][]markup.Part, column int, descending bool) [][]markup.Part {
	keys, order := make([]sortKey, len(rows)), make([]int, len(rows))
	for i, row := range rows {
		keys[i], order[i] = keyOf(row[column]), i
	}
	slices.SortStableFunc(order, func(a, b int) int {
		if descending {
			a, b = b, a
		}
		return cmp.Or(strings.Compare(keys[a].text, keys[b].text), cmp.Compare(keys[a].number, keys[b].number))
	})
	sorted := make([][]markup.Part, len(rows))
	for i, from := range order {
		sorted[i] = rows[from]
	}
	return sorted
}

func keyOf(cell markup.Part) sortKey {
	if q, ok := firstQuantity(cell); ok {
		return sortKey{number: q.Value}
	}
	text := strings.ToLower(markup.PlainText(cell))
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return sortKey{number: n}
	}
	return sortKey{text: text}
}

func firstQuantity(cell markup.Part) (Quantity, bool) {
	switch cell := cell.(type) {
	case Quantity:
		return cell, true
	case markup.Parts:
		for _, part := range cell {
			if q, ok := firstQuantity(part); ok {
				return q, true
			}
		}
	}
	return Quantity{}, false
}
