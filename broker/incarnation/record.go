package incarnation

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"

	"kvorum/internal/kafka"
)

// Record is the record in a log directory that identifies the broker incarnation whose data the directory holds. It is made durable before a
// registration takes effect and before the broker requests a controlled shutdown.
type Record struct {
	// ID is the incarnation ID, and Epoch is its broker epoch. Epoch is kafka.NoBrokerEpoch until a controller has responded to the registration.
	ID    kafka.UUID
	Epoch kafka.BrokerEpoch
	// Previous is the previous broker epoch that this incarnation reports in its registration (KIP-966): the epoch whose data is intact here, or
	// kafka.NoBrokerEpoch.
	Previous kafka.BrokerEpoch
	// Doubt limits Previous as in Start. It is NoDoubt once the incarnation is registered.
	Doubt Doubt
	// Unflushed has the topics whose acknowledged records may be only in the page cache. It is durable before such a record is acknowledged.
	Unflushed Unflushed
	// ShutdownRequested is true if the broker may have requested a controlled shutdown.
	ShutdownRequested bool
	// Directories lists the directories that were online, including this one.
	Directories []kafka.DirectoryID
	Place       Place
}

// Register records the epoch that a controller has assigned. unflushed has the topics that the running process does not flush.
func (m *Record) Register(epoch kafka.BrokerEpoch, unflushed Unflushed) {
	if m.Doubt != NoDoubt {
		m.Previous, m.Doubt = kafka.NoBrokerEpoch, NoDoubt
	}
	if m.Epoch == kafka.NoBrokerEpoch && m.Previous == kafka.NoBrokerEpoch { // The controllers no longer rely on what earlier processes have not flushed.
		m.Unflushed = unflushed
	}
	m.Epoch, m.ShutdownRequested = epoch, false
}

// Place is the vfs.Place of the directory's meta.properties file, which is never rewritten.
type Place struct {
	Boot          string
	Device, Inode uint64
	Born          int64
	Mount         uint64
}

// Known reports whether the operating system reported the location.
func (p Place) Known() bool { return p.Boot != "" }

// version is the file format version.
const version = "2"

// ErrCorrupt is wrapped by every error about the content of the file.
var ErrCorrupt = errors.New("corrupt file")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Append appends the file's content to dst: KEY=VALUE lines in a fixed order, followed by their checksum.
func (m *Record) Append(dst []byte) []byte {
	from := len(dst)
	ids := make([]string, len(m.Directories))
	for i, id := range m.Directories {
		ids[i] = id.String()
	}
	dst = fmt.Appendf(dst, "version=%s\nincarnation.id=%s\nbroker.epoch=%d\nprevious.broker.epoch=%d\nleaving=%t\ndirectories=%s\n",
		version, m.ID, m.Epoch, m.Previous, m.ShutdownRequested, strings.Join(ids, ","))
	p := m.Place
	dst = fmt.Appendf(dst, "boot=%s\ndevice=%d\ninode=%d\nborn=%d\nmount=%d\n", p.Boot, p.Device, p.Inode, p.Born, p.Mount)
	unflushed := strings.Join(m.Unflushed.Topics, ",")
	if m.Unflushed.All {
		unflushed = allTopics
	}
	dst = fmt.Appendf(dst, "doubt=%s\nunflushed=%s\n", doubtNames[m.Doubt], unflushed)
	return fmt.Appendf(dst, "crc=%08x\n", crc32.Checksum(dst[from:], castagnoli))
}

// allTopics stands for Unflushed.All. It is not a valid topic name.
const allTopics = "*"

// fieldsByFirstLine lists the keys of each version in file order.
var fieldsByFirstLine = map[string][]string{
	"version=1\n": {"version", "incarnation.id", "broker.epoch", "previous.broker.epoch", "leaving", "directories",
		"boot", "device", "inode", "born", "namespace", "mount", "crc"},
	"version=2\n": {"version", "incarnation.id", "broker.epoch", "previous.broker.epoch", "leaving", "directories",
		"boot", "device", "inode", "born", "mount", "doubt", "unflushed", "crc"},
}

// Parse parses the content of the file. Any error wraps ErrCorrupt.
func Parse(data []byte) (*Record, error) {
	lines := strings.SplitAfter(string(data), "\n")
	fields, ok := fieldsByFirstLine[lines[0]]
	if !ok {
		return nil, fmt.Errorf("%w: the first line is %.40q, expected version=%s", ErrCorrupt, lines[0], version)
	}
	if len(lines) != len(fields)+1 || lines[len(fields)] != "" {
		return nil, fmt.Errorf("%w: found %d lines, expected %d", ErrCorrupt, len(lines)-1, len(fields))
	}
	values := map[string]string{"doubt": doubtNames[NoDoubt], "unflushed": allTopics} // Version 1 does not tell which topics were flushed.
	for i, name := range fields {
		value, ok := strings.CutPrefix(lines[i], name+"=")
		if !ok {
			return nil, fmt.Errorf("%w: line %d does not start with %s=", ErrCorrupt, i+1, name)
		}
		values[name] = strings.TrimSuffix(value, "\n")
	}
	sum := crc32.Checksum(data[:len(data)-len(lines[len(fields)-1])], castagnoli)
	if values["crc"] != fmt.Sprintf("%08x", sum) {
		return nil, fmt.Errorf("%w: stored checksum %s does not match computed checksum %08x", ErrCorrupt, values["crc"], sum)
	}
	m, err := parseValues(values)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return m, nil
}

func parseValues(values map[string]string) (*Record, error) {
	doubt := slices.Index(doubtNames[:], values["doubt"])
	if doubt < 0 {
		return nil, fmt.Errorf("unknown doubt %.40q", values["doubt"])
	}
	topics := strings.FieldsFunc(values["unflushed"], func(r rune) bool { return r == ',' })
	m := &Record{Place: Place{Boot: values["boot"]}, Doubt: Doubt(doubt)}
	m.Unflushed = Unflushed{All: slices.Contains(topics, allTopics)}.Union(Unflushed{Topics: topics})
	var errs [8]error
	m.ID, errs[0] = kafka.ParseUUID(values["incarnation.id"])
	m.ShutdownRequested, errs[1] = strconv.ParseBool(values["leaving"])
	epoch := func(name string, err *error) kafka.BrokerEpoch {
		n, bad := strconv.ParseInt(values[name], 10, 64)
		*err = bad
		return kafka.BrokerEpoch(n)
	}
	m.Epoch, m.Previous = epoch("broker.epoch", &errs[2]), epoch("previous.broker.epoch", &errs[3])
	m.Place.Device, errs[4] = strconv.ParseUint(values["device"], 10, 64)
	m.Place.Inode, errs[5] = strconv.ParseUint(values["inode"], 10, 64)
	m.Place.Born, errs[6] = strconv.ParseInt(values["born"], 10, 64)
	m.Place.Mount, errs[7] = strconv.ParseUint(values["mount"], 10, 64)
	for id := range strings.SplitSeq(values["directories"], ",") {
		u, err := kafka.ParseUUID(id)
		if err != nil {
			return nil, fmt.Errorf("directories: %w", err)
		}
		m.Directories = append(m.Directories, u)
	}
	return m, errors.Join(errs[:]...)
}
