package importer

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	iofs "io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kvorum/broker/internal/textsum"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/vfs"
)

// valueFile is a file in which earlier releases keep what is now a sidecar.Value.
type valueFile struct {
	name string
	key  sidecar.Key
	// parse returns what the value must encode, and false if the file is corrupt.
	parse func(data []byte) (any, bool)
}

var (
	inLogDir = []valueFile{
		{"kvorum-purged-topics", sidecar.PurgedTopics, parseSealed},
		{"kvorum-set-aside-ages", sidecar.SetAsideAges, parseSealed},
		{"kvorum-isr-journal", sidecar.ISRJournal, parseISRJournal},
	}
	inMetadataDir = []valueFile{
		{"kvorum-producer-ids", sidecar.ProducerIDs, parseProducerIDs},
		{"kvorum-remote-deleted-topics", sidecar.DeletedTieredTopics, parseDeletedTopics},
	}
)

// maxValueBytes is the largest size limit that any of the files has had.
const maxValueBytes = 64 << 20

func hasFile(files []valueFile, name string) bool {
	return slices.ContainsFunc(files, func(f valueFile) bool { return f.name == name })
}

// ObsoleteInMetadataDir reports whether a file of metadata.log.dir is one that the journals replace.
func ObsoleteInMetadataDir(name string) bool { return hasFile(inMetadataDir, name) }

// ReadValues returns the values in the files of a log directory. It skips unreadable files. complete is false if the ISR journal is one of them,
// since the loss of any other file is harmless.
func ReadValues(fs vfs.FS, dir string) (values map[sidecar.Key]string, complete bool) {
	values, unreadable := readValues(fs, dir, inLogDir)
	return values, !slices.Contains(unreadable, sidecar.ISRJournal)
}

// ReadBrokerValues returns the values in the files of metadata.log.dir, and the keys of those that are unreadable.
func ReadBrokerValues(fs vfs.FS, dir string) (values map[sidecar.Key]string, unreadable []sidecar.Key) {
	return readValues(fs, dir, inMetadataDir)
}

func readValues(fs vfs.FS, dir string, files []valueFile) (values map[sidecar.Key]string, unreadable []sidecar.Key) {
	values = map[sidecar.Key]string{}
	for _, f := range files {
		data, err := vfs.ReadStart(fs, fs.PathJoin(dir, f.name), maxValueBytes)
		if errors.Is(err, iofs.ErrNotExist) {
			continue
		}
		content, ok := f.parse(data)
		if text, invalid := json.Marshal(content); err == nil && ok && invalid == nil {
			values[f.key] = string(text)
		} else {
			unreadable = append(unreadable, f.key)
		}
	}
	return values, unreadable
}

func parseSealed(data []byte) (any, bool) {
	_, err := textsum.Check(data)
	return json.RawMessage(data), err == nil && json.Valid(data)
}

func parseDeletedTopics(data []byte) (any, bool) {
	var document struct {
		Version int             `json:"version"`
		Topics  json.RawMessage `json:"topics"`
	}
	err := textsum.Unmarshal(data, &document)
	return document.Topics, err == nil && document.Version == 1
}

func parseProducerIDs(data []byte) (any, bool) {
	const format = "version=1\nfirst=%d\nend=%d\n"
	var first, end int64
	_, err := fmt.Sscanf(string(data), format, &first, &end)
	text := fmt.Appendf(nil, format, first, end)
	text = fmt.Appendf(text, "crc=%08x\n", crc32.Checksum(text, castagnoli))
	return map[string]int64{"first": first, "end": end}, err == nil && string(text) == string(data) && 0 <= first && first <= end
}

var proposalLine = regexp.MustCompile(`^[\w-]{22}( -?\d{1,10}){4} \d{1,10}:-?\d{1,19}(,\d{1,10}:-?\d{1,19})*$`)

// parseISRJournal reads a version, the number of proposals, and a line for each of them.
func parseISRJournal(data []byte) (any, bool) {
	_, err := textsum.Check(data)
	lines := strings.Split(strings.TrimRight(string(data), " \t\n"), "\n")
	if err != nil || !strings.HasSuffix(string(data), "\n") || len(lines) < 2 || lines[0] != "0" || lines[1] != strconv.Itoa(len(lines)-2) {
		return nil, false
	}
	return lines[2:], !slices.ContainsFunc(lines[2:], func(line string) bool { return !proposalLine.MatchString(line) })
}
