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
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// valueFile is a file in which earlier releases keep what is now a sidecar.Value.
type valueFile struct {
	name string
	key  sidecar.Key
	// parse returns what the value must encode, and false if the file is corrupt.
	parse func(data []byte) (any, bool)
}

var (
	metadataMark = valueFile{"kvorum-metadata-mark", sidecar.MetadataMark, parseMetadataMark}
	inLogDir     = []valueFile{
		{"kvorum-purged-topics", sidecar.PurgedTopics, parseSealed},
		{"kvorum-set-aside-ages", sidecar.SetAsideAges, parseSealed},
		{"kvorum-isr-journal", sidecar.ISRJournal, parseISRJournal},
		metadataMark,
	}
	inMetadataDir = []valueFile{
		{"kvorum-producer-ids", sidecar.ProducerIDs, parseProducerIDs},
		{"kvorum-remote-deleted-topics", sidecar.DeletedTieredTopics, parseDeletedTopics},
		{"kvorum-scrub-state", sidecar.ScrubState, parseScrubState},
		metadataMark,
	}
)

// maxValueBytes is the largest size limit that any of the files has had.
const maxValueBytes = 256 << 20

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
		if err != nil || !ok {
			unreadable = append(unreadable, f.key)
		} else if all, isTable := content.(rows); isTable {
			for i, row := range all {
				values[f.key.Row(strconv.Itoa(i))] = encode(row)
			}
		} else {
			values[f.key] = encode(content)
		}
	}
	return values, unreadable
}

// rows is the content of a sidecar.Table. Its owner renames the rows when it stores them.
type rows []json.RawMessage

// encode returns parsed content as one line of JSON.
func encode(content any) string {
	text, _ := json.Marshal(content) // The parsers have checked the raw JSON.
	return string(text)
}

func parseScrubState(data []byte) (any, bool) {
	var file struct {
		Version  int             `json:"version"`
		CRC      uint32          `json:"crc"`
		Replicas json.RawMessage `json:"replicas"`
	}
	if jsondoc.Decode(data, &file) != nil || file.Version != 1 || file.CRC != crc32.Checksum(file.Replicas, castagnoli) {
		return nil, false
	}
	var all rows
	err := jsondoc.Decode(file.Replicas, &all)
	return all, err == nil
}

func parseMetadataMark(data []byte) (any, bool) {
	var fields map[string]json.RawMessage
	err := nodedir.DecodeJSON("", data, &fields)
	delete(fields, "crc32c")
	return fields, err == nil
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
