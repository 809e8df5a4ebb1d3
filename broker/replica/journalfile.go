package replica

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/broker/replica/core"
	"kvorum/internal/kafka"
)

// The journal is stored as a list of lines. The line of a proposal holds the topic ID, the partition, the leader epoch, the partition epoch and ISR size on
// which the proposal is based, and the proposed members with their broker epochs. The lines of a ledger.Ledger follow the proposals.
//
//	3Xq0FQ6xQ4qk1YfEHk2Fog 4 12 31 1 101:5021,102:5077

func formatProposals(changes map[partitionKey]*core.Proposal) (lines []string) {
	for key, c := range changes {
		var members []string
		for _, m := range c.ISR {
			members = append(members, fmt.Sprintf("%d:%d", m.ID, m.Epoch))
		}
		lines = append(lines, fmt.Sprintf("%s %d %d %d %d %s", key.topic, key.partition, c.LeaderEpoch, c.PartitionEpoch, c.Old, strings.Join(members, ",")))
	}
	slices.Sort(lines)
	return lines
}

func parseJournal(lines []string) (_ map[partitionKey]*core.Proposal, ledger []string, _ error) {
	out := map[partitionKey]*core.Proposal{}
	for i, line := range lines {
		if strings.HasPrefix(line, "{") {
			ledger = append(ledger, line)
			continue
		}
		key, change, err := parseProposal(line)
		if err != nil {
			return nil, nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		out[key] = change
	}
	return out, ledger, nil
}

func parseProposal(line string) (partitionKey, *core.Proposal, error) {
	fields := strings.Fields(line)
	if len(fields) != 6 {
		return partitionKey{}, nil, fmt.Errorf("found %d fields, expected 6", len(fields))
	}
	topic, err := kafka.ParseUUID(fields[0])
	numbers := [4]int64{}
	for i := range numbers {
		n, bad := strconv.ParseInt(fields[1+i], 10, 32)
		numbers[i], err = n, errors.Join(err, bad)
	}
	c := &core.Proposal{LeaderEpoch: kafka.LeaderEpoch(numbers[1]), PartitionEpoch: kafka.PartitionEpoch(numbers[2]), Old: int(numbers[3])}
	for member := range strings.SplitSeq(fields[5], ",") {
		id, epoch, _ := strings.Cut(member, ":")
		i, bad := strconv.ParseInt(id, 10, 32)
		e, badEpoch := strconv.ParseInt(epoch, 10, 64)
		err = errors.Join(err, bad, badEpoch)
		c.ISR = append(c.ISR, core.Member{ID: kafka.BrokerID(i), Epoch: kafka.BrokerEpoch(e)})
	}
	return partitionKey{topic, kafka.PartitionID(numbers[0])}, c, err
}
