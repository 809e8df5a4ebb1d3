package group

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// offsetRow is one line of an offsets file. group is empty if the line has no group.
type offsetRow struct {
	line         int
	group, topic string
	partition    int32
	offset       int64
}

// parseOffsets parses the lines of [GROUP,]TOPIC,PARTITION,OFFSET, as Apache Kafka's tools write them and as spreadsheets save them. It does not
// validate the numbers of groups other than group.
func parseOffsets(text, group string) (rows []offsetRow, _ error) {
	lines := csvReader(separatorOf(text))
	var header []string
	for {
		fields, err := nextFields(lines)
		if errors.Is(err, io.EOF) {
			return rows, checkExtraFields(rows)
		} else if err != nil {
			return nil, err
		}
		var row offsetRow
		row.line, _ = lines.FieldPos(0)
		if isHeader(fields) {
			header, err = parseHeader(fields)
		} else if err = row.parse(fields, header); err == nil || row.group != "" && row.group != group && !isNumber(row.topic) {
			rows, err = append(rows, row), nil
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", row.line, err)
		}
	}
}

func isNumber(text string) bool { return strings.Trim(text, "0123456789") == "" }

// checkExtraFields rejects a line such as orders,1,1,234 if another line shows that its first field is a topic and not a group.
func checkExtraFields(rows []offsetRow) error {
	topics := map[string]bool{}
	for _, row := range rows {
		topics[row.topic] = topics[row.topic] || row.group == ""
	}
	for _, row := range rows {
		if topics[row.group] && isNumber(row.topic) {
			return fmt.Errorf("line %d: too many fields for topic %s: remove thousands separators and additional columns", row.line, row.group)
		}
	}
	return nil
}

var (
	// separatorLine is the first line with which a file specifies its separator for Excel.
	separatorLine = regexp.MustCompile(`^"?(?i:sep)=(.)"?[,;\t ]*\n`)
	// exportedLine matches the end of a comma-separated line. The group ID before it may contain the other separators.
	exportedLine = regexp.MustCompile(`(?m)^[^#\n].*, *[\w.-]+ *, *\d+ *, *\d+[ ,]*$`)
)

// separatorOf returns text with its sep= line blanked, and the separator of its fields.
func separatorOf(text string) (string, rune) {
	if m := separatorLine.FindStringSubmatch(text); m != nil {
		return text[len(m[0])-1:], []rune(m[1])[0]
	}
	for _, separator := range ";\t" {
		fields, err := nextFields(csvReader(text, separator))
		if err == nil && len(fields) >= 3 && !strings.HasSuffix(fields[0], ",") && !exportedLine.MatchString(text) {
			return text, separator
		}
	}
	return text, ','
}

func csvReader(text string, separator rune) *csv.Reader {
	lines := csv.NewReader(strings.NewReader(text))
	lines.Comma, lines.FieldsPerRecord, lines.Comment = separator, -1, '#'
	return lines
}

// nextFields returns the fields of the next line that has any, without surrounding spaces and without the empty fields at the end.
func nextFields(lines *csv.Reader) ([]string, error) {
	for {
		fields, err := lines.Read()
		if err != nil {
			return nil, err
		}
		first := fields[0]
		for i := range fields {
			fields[i] = strings.TrimSpace(fields[i])
		}
		for len(fields) > 0 && fields[len(fields)-1] == "" {
			fields = fields[:len(fields)-1]
		}
		if len(fields) == 4 {
			// Spaces in a quoted group ID are part of the ID. Only quotes can move the second field from its expected column.
			if _, column := lines.FieldPos(1); column != len(first)+2 {
				fields[0] = first
			}
		}
		if len(fields) > 1 || len(fields) == 1 && !strings.HasPrefix(fields[0], "#") { // A spreadsheet may quote a comment.
			return fields, nil
		}
	}
}

// columns are the names of the columns, in the order of a file without a header.
var columns = []string{"GROUP", "TOPIC", "PARTITION", "OFFSET"}

func isHeader(fields []string) bool {
	return !strings.ContainsAny(strings.Join(fields, ""), "0123456789") &&
		slices.ContainsFunc(fields, func(field string) bool { return strings.EqualFold(field, "partition") })
}

// parseHeader returns the name of each column. It rejects other columns, because they could change what a line means.
func parseHeader(fields []string) (header []string, _ error) {
	for _, field := range fields {
		name := strings.TrimLeft(strings.TrimPrefix(strings.ToUpper(strings.TrimSpace(field)), "NEW"), "-_ ")
		if field != "" && (!slices.Contains(columns, name) || slices.Contains(header, name)) {
			return nil, fmt.Errorf("unknown or repeated column %q: the columns are TOPIC, PARTITION, OFFSET and optionally GROUP", field)
		}
		header = append(header, name)
	}
	for _, name := range columns[1:] {
		if !slices.Contains(header, name) {
			return nil, fmt.Errorf("the header has no %s column", name)
		}
	}
	return header, nil
}

func (r *offsetRow) parse(fields, header []string) error {
	if header == nil {
		if header = columns; len(fields) != len(columns) {
			header = columns[1:]
		}
	}
	values := map[string]string{}
	for i, name := range header {
		if len(fields) != len(header) || (fields[i] == "") != (name == "") {
			return fmt.Errorf("expected %s, got %q", strings.Join(header, ","), strings.Join(fields, ","))
		}
		values[name] = fields[i]
	}
	r.group, r.topic = values["GROUP"], values["TOPIC"]
	partition, err := parseCell("partition", values["PARTITION"], 32)
	if err != nil {
		return err
	}
	r.partition = int32(partition)
	r.offset, err = parseCell("offset", values["OFFSET"], 64)
	return err
}

// rounded matches scientific notation, and numbers with only zeros after the 15 significant digits that spreadsheets store.
var rounded = regexp.MustCompile(`^[\d.,]+[eE]\+?\d+$|^[1-9]\d{14}0+$`)

func parseCell(name, text string, bits int) (int64, error) {
	if rounded.MatchString(text) && strings.TrimRight(text, "0") != "1" { // A power of ten was typed to mean the end of the log.
		return 0, fmt.Errorf("%s %s appears to be rounded by a spreadsheet: import the original file again, with the column formatted as text", name, text)
	}
	n, err := strconv.ParseInt(text, 10, bits)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("invalid %s %q: use a non-negative integer without a decimal point or thousands separators", name, text)
	}
	return n, nil
}
