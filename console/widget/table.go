package widget

import (
	"strings"

	"kvorum/console/markup"
)

// Column is a table column.
type Column struct {
	Name string
	// Number specifies that the column is right-aligned, and that the first click on its header sorts the largest value first.
	Number bool
	// Unsorted specifies that the table cannot be sorted by the column, such as a column of buttons.
	Unsorted bool
	// Optional specifies that the column is hidden on narrow screens.
	Optional bool
}

// TextColumns returns left-aligned columns.
func TextColumns(names ...string) (out []Column) {
	for _, n := range names {
		out = append(out, Column{Name: n})
	}
	return out
}

// NumberColumns returns right-aligned columns.
func NumberColumns(names ...string) (out []Column) {
	for _, n := range names {
		out = append(out, Column{Name: n, Number: true})
	}
	return out
}

// Key returns the name of the column in a URL, such as "replication-factor".
func (c Column) Key() string { return strings.ReplaceAll(strings.ToLower(c.Name), " ", "-") }

func (c Column) class() markup.Part {
	switch {
	case c.Number && c.Optional:
		return markup.Class("number optional")
	case c.Number:
		return markup.Class("number")
	case c.Optional:
		return markup.Class("optional")
	}
	return nil
}

// Table renders a short table in a fixed order. The first column holds the row headers. If there are no rows, it shows the text empty instead. Use
// Paging.Table for a table that the user can sort, or that can be long.
func Table(caption, empty string, columns []Column, rows [][]markup.Part) markup.Part {
	return render(caption, empty, columns, rows, func(c Column) markup.Part { return markup.Text(c.Name) }, nil)
}

func render(caption, empty string, columns []Column, rows [][]markup.Part, header func(Column) markup.Part, footer markup.Part) markup.Part {
	if len(rows) == 0 {
		return markup.El("div", markup.Class("table"), markup.El("h2", markup.Text(caption)), markup.El("p", markup.Class("empty"), markup.Text(empty)), footer)
	}
	var head, body markup.Parts
	for _, c := range columns {
		head = append(head, markup.El("th", markup.A("scope", "col"), c.class(), header(c)))
	}
	for _, row := range rows {
		var cells markup.Parts
		for i, cell := range row {
			if i == 0 {
				cells = append(cells, markup.El("th", markup.A("scope", "row"), columns[i].class(), cell))
			} else {
				cells = append(cells, markup.El("td", columns[i].class(), cell))
			}
		}
		body = append(body, markup.El("tr", cells))
	}
	table := markup.El("table", markup.El("caption", markup.Text(caption)), markup.El("thead", markup.El("tr", head)), markup.El("tbody", body))
	return markup.El("div", markup.Class("table"), markup.El("div", markup.Class("scroll"), table), footer)
}
