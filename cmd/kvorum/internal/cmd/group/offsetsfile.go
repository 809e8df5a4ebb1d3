package group

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/textfile"
)

// fileTarget reads the new offsets of a group from a file. It reports the lines of other groups, because a malformed line can look like one.
func fileTarget(cmd *cobra.Command, path, group string) (admin.SeekTo, error) {
	listed, others, err := readOffsets(path, group)
	if err != nil {
		return admin.SeekTo{}, err
	}
	if len(others) > 0 {
		output.Fprintf(cmd.ErrOrStderr(), "warning: %s: skipped %s of the form GROUP,TOPIC,PARTITION,OFFSET for other groups (%s)\n",
			path, output.Count(len(others), "line"), output.AbbreviateList(slices.Compact(slices.Sorted(slices.Values(others)))))
	}
	if len(listed) == 0 {
		return admin.SeekTo{}, fmt.Errorf("%s has no offsets to commit: expected lines of TOPIC,PARTITION,OFFSET", path)
	}
	return admin.SeekTo{Listed: listed}, nil
}

// offsetFields parses the fields of one line of an offsets file.
func offsetFields(fields []string) (partition int32, offset int64, ok bool) {
	if len(fields) != 3 {
		return 0, 0, false
	}
	p, errP := strconv.ParseInt(fields[1], 10, 32)
	offset, errO := strconv.ParseInt(fields[2], 10, 64)
	return int32(p), offset, errP == nil && errO == nil && fields[0] != "" && p >= 0 && offset >= 0
}

// ReadOffsets reads a CSV file of TOPIC,PARTITION,OFFSET, the format that kafka-consumer-groups.sh also reads and writes. For several groups, that
// tool adds the group as the first field. If group is not empty, ReadOffsets uses the lines of that group and the lines without a group.
func ReadOffsets(path, group string) (map[string]map[int32]int64, error) {
	offsets, _, err := readOffsets(path, group)
	return offsets, err
}

// readOffsets is like ReadOffsets, and also returns the group of each line that it skips.
func readOffsets(path, group string) (_ map[string]map[int32]int64, others []string, _ error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, nil, err
	}
	offsets := map[string]map[int32]int64{}
	lines := csv.NewReader(strings.NewReader(text))
	lines.FieldsPerRecord, lines.Comment = -1, '#'
	for {
		fields, err := lines.Read()
		if errors.Is(err, io.EOF) {
			return offsets, others, nil
		}
		if err != nil {
			return nil, nil, fmt.Errorf("read %s: %w", path, err)
		}
		first := fields[0]
		for i := range fields {
			fields[i] = strings.TrimSpace(fields[i])
		}
		if len(fields) == 1 && fields[0] == "" {
			continue
		}
		if len(fields) == 4 && group != "" {
			// Spaces in a quoted group ID are part of the ID. Only quotes can move the second field from its expected column.
			if _, column := lines.FieldPos(1); column != len(first)+2 {
				fields[0] = first
			}
			if fields[0] != group {
				others = append(others, fields[0])
				continue
			}
			fields = fields[1:]
		}
		partition, offset, ok := offsetFields(fields)
		if !ok {
			line, _ := lines.FieldPos(0)
			if len(fields) == 3 && strings.EqualFold(fields[1], "partition") {
				return nil, nil, fmt.Errorf("%s: line %d: remove the header: the file must contain only offsets", path, line)
			}
			return nil, nil, fmt.Errorf("%s: line %d: expected TOPIC,PARTITION,OFFSET, got %q", path, line, strings.Join(fields, ","))
		}
		if offsets[fields[0]] == nil {
			offsets[fields[0]] = map[int32]int64{}
		}
		offsets[fields[0]][partition] = offset
	}
}
