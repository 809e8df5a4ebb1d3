package replica

import (
	"bytes"
	"errors"
	"fmt"
	iofs "io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvorum/broker/internal/textsum"
	"kvorum/broker/replica/core"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// The journal is a text file, like Apache Kafka's checkpoint files. It has a version, the number of entries, and one line per entry. A line holds the
// topic ID, the partition, the leader epoch, the partition epoch and ISR size on which the proposal is based, and the proposed members with their
// broker epochs.
//
//	0
//	1
//	3Xq0FQ6xQ4qk1YfEHk2Fog 4 12 31 1 101:5021,102:5077
//
// A file that also has the lines of a ledger.Ledger has its own version. They follow the proposals, and count as entries.
const journalVersion, ledgerVersion = "0", "1"

// errCorruptJournal is wrapped by every error about the content of the file.
var errCorruptJournal = errors.New("corrupt file")

// readJournal returns the content of the file, or nil if the file does not exist.
func readJournal(fs vfs.FS, dir string) ([]byte, error) {
	data, err := sidecar.Dir{FS: fs, Path: dir}.Read(sidecar.ISRJournal)
	if errors.Is(err, iofs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if limit := sidecar.ISRJournal.MaxBytes; int64(len(data)) >= limit { // It allows for 200,000 partitions with an ISR of 5.
		return nil, fmt.Errorf("%w: size reaches the limit of %d bytes", errCorruptJournal, limit)
	}
	if !bytes.HasSuffix(data, []byte("\n")) {
		return []byte{}, fmt.Errorf("%w: the file is truncated", errCorruptJournal)
	}
	return data, nil
}

// CheckJournal returns an error if the journal of a log directory is unreadable or corrupt. A missing journal is not an error. A broker with a
// corrupt journal does not know which replicas it must wait for.
func CheckJournal(fs vfs.FS, dir string) error {
	data, err := readJournal(fs, dir)
	if err == nil {
		_, _, err = parseJournal(data)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", sidecar.ISRJournal.Name, err)
	}
	return nil
}

func appendJournal(dst []byte, changes map[partitionKey]*core.Proposal, ledger ...string) []byte {
	version := journalVersion
	if len(ledger) > 0 {
		version = ledgerVersion
	}
	dst = fmt.Appendf(dst, "%s\n%d\n", version, len(changes)+len(ledger))
	keys := slices.SortedFunc(maps.Keys(changes), func(a, b partitionKey) int {
		if c := bytes.Compare(a.topic[:], b.topic[:]); c != 0 {
			return c
		}
		return int(a.partition) - int(b.partition)
	})
	for _, key := range keys {
		c := changes[key]
		dst = fmt.Appendf(dst, "%s %d %d %d %d ", key.topic, key.partition, c.LeaderEpoch, c.PartitionEpoch, c.Old)
		for i, m := range c.ISR {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = fmt.Appendf(dst, "%d:%d", m.ID, m.Epoch)
		}
		dst = append(dst, '\n')
	}
	for _, line := range ledger {
		dst = append(append(dst, line...), '\n')
	}
	return checkpoint.Seal(dst, 1)
}

func parseJournal(data []byte) (_ map[partitionKey]*core.Proposal, ledger []string, _ error) {
	out := map[partitionKey]*core.Proposal{}
	if len(data) == 0 {
		return out, nil, nil
	}
	lines := strings.Split(strings.TrimSuffix(string(data), "\n"), "\n")
	if lines[0] != journalVersion && lines[0] != ledgerVersion || len(lines) < 2 {
		return nil, nil, fmt.Errorf("%w: unsupported version %.40q, expected %s or %s", errCorruptJournal, lines[0], journalVersion, ledgerVersion)
	}
	if n, err := strconv.Atoi(lines[1]); err != nil || n != len(lines)-2 {
		return nil, nil, fmt.Errorf("%w: header declares %.40q entries, found %d", errCorruptJournal, lines[1], len(lines)-2)
	}
	for i, line := range lines[2:] {
		if lines[0] == ledgerVersion && strings.HasPrefix(line, "{") {
			ledger = append(ledger, line)
			continue
		}
		key, change, err := parseProposal(line)
		if err != nil {
			return nil, nil, fmt.Errorf("%w: line %d: %w", errCorruptJournal, i+3, err)
		}
		out[key] = change
	}
	if _, err := textsum.Check(data); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errCorruptJournal, err)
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
