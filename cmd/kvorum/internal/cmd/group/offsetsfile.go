package group

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin/groups"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/textfile"
)

// fileTarget reads the new offsets of a group from a file. It reports the lines of other groups, because a malformed line can look like one.
func fileTarget(cmd *cobra.Command, path, group string) (groups.SeekTo, error) {
	listed, others, err := readOffsets(path, group)
	if err != nil {
		return groups.SeekTo{}, err
	}
	if len(others) > 0 {
		output.Fprintf(cmd.ErrOrStderr(), "warning: %s: skipped %s of the form GROUP,TOPIC,PARTITION,OFFSET for other groups (%s)\n",
			path, output.Count(len(others), "line"), output.AbbreviateList(slices.Compact(slices.Sorted(slices.Values(others)))))
	}
	if len(listed) == 0 {
		return groups.SeekTo{}, fmt.Errorf("%s has no offsets to commit: expected lines of TOPIC,PARTITION,OFFSET", path)
	}
	return groups.SeekTo{Listed: listed}, nil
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
	rows, err := parseOffsets(text, group)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	offsets := map[string]map[int32]int64{}
	for _, row := range rows {
		switch {
		case row.group != "" && group == "":
			return nil, nil, fmt.Errorf("%s: line %d: expected TOPIC,PARTITION,OFFSET without a group: use `kvorum group reset-offsets --from-file`", path, row.line)
		case row.group != "" && row.group != group:
			others = append(others, row.group)
		case offsets[row.topic] == nil:
			offsets[row.topic] = map[int32]int64{row.partition: row.offset}
		default:
			offsets[row.topic][row.partition] = row.offset
		}
	}
	return offsets, others, nil
}
