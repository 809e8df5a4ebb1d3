//go:build processes

package tools

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"kvorum/integration/kit/printed"
)

// normalize replaces the values that vary between runs of a command.
func (s *scenario) normalize(text string) string {
	host, port, _ := strings.Cut(s.bootstrap, ":")
	text = strings.ReplaceAll(text, host+" "+port, "<host> <port>")
	if s.config != "" {
		text = strings.ReplaceAll(text, s.config, "<config>")
	}
	for _, r := range []struct{ what, with string }{
		{`[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}`, "<uuid>"},
		{`"timestamp":\d+`, `"timestamp":<ms>`},
		{`CreateTime:\d{13}`, "CreateTime:<ms>"},
		{`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d[:,.]\d+`, "<time>"},
		{`"/[^"]*"`, `"<path>"`},
		{`\S*/file\.json`, "FILE"},
		{`(log.dirs=)/[^ }]*`, "$1<path>"},
		{`(?m)^\s*kvorum\..*\n`, ""}, // kvorum's own configs
		{`console-consumer-\d+`, "console-consumer-<n>"},
		{`Request Request\(.* needs \w+ permission\.`, "Cluster authorization failed."}, // Apache Kafka's brokers include the request in the message
	} {
		text = regexp.MustCompile(r.what).ReplaceAllString(text, r.with)
	}
	return printed.Normalize(text)
}

// rates replaces every measurement of a performance test, leaving only the text and the number of records.
func rates(text string) string {
	return regexp.MustCompile(`\d+\.\d+|\d+ (ms|records/sec)|-?\d{4,}`).ReplaceAllStringFunc(text, func(n string) string {
		if n == "3000" {
			return n
		}
		return "<n>"
	})
}

// progress is like rates, but also drops the periodic progress lines of a long test.
func progress(text string) string {
	lines := slices.DeleteFunc(strings.Split(text, "\n"),
		func(l string) bool { return strings.Contains(l, "max latency") && !strings.Contains(l, "99.9th") })
	return rates(strings.Join(lines, "\n"))
}

// csv replaces the times and rates in the output of the consumer performance test. It keeps the column with the record count.
func csv(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for i, line := range lines {
		columns := strings.Split(line, ", ")
		if i > 0 && len(columns) > 4 {
			for k := range columns {
				if k != 4 {
					columns[k] = "<n>"
				}
			}
		}
		lines[i] = strings.Join(columns, ", ")
	}
	return strings.Join(lines, "\n")
}

// fields sorts the fields of a JSON value by name, because their order in Java's output depends on the JVM.
func fields(text []byte) string {
	numbers := json.NewDecoder(bytes.NewReader(text))
	numbers.UseNumber()
	var v any
	if err := numbers.Decode(&v); err != nil {
		return string(text)
	}
	ordered, err := json.Marshal(v)
	if err != nil {
		return string(text)
	}
	return string(ordered)
}

// events normalizes the JSON lines of the verifiable producer and consumer. The split of records across polls is random, so events adds up the
// records_consumed counts and keeps only the last commit for each partition. It returns the lines in no particular order.
func events(text string) string {
	var lines []string
	consumed, committed := 0, map[string]string{}
	for line := range strings.Lines(text) {
		var e struct {
			Name    string            `json:"name"`
			Count   int               `json:"count"`
			Offsets []json.RawMessage `json:"offsets"`
		}
		if json.Unmarshal([]byte(line), &e) != nil {
			lines = append(lines, strings.TrimSpace(line))
			continue
		}
		switch e.Name {
		case "records_consumed":
			consumed += e.Count
		case "offsets_committed":
			for _, o := range e.Offsets {
				var at struct {
					Topic     string
					Partition int
				}
				if json.Unmarshal(o, &at) == nil {
					committed[fmt.Sprint(at)] = "committed " + fields(o)
				}
			}
		default:
			lines = append(lines, regexp.MustCompile(`"(avg_throughput|target_throughput)":-?[\d.E]+`).ReplaceAllString(fields([]byte(line)),
				`"$1":<n>`))
		}
	}
	for _, c := range committed {
		lines = append(lines, c)
	}
	if consumed > 0 {
		lines = append(lines, fmt.Sprintf("consumed %d", consumed))
	}
	return strings.Join(lines, "\n")
}

// columns separates table columns with a single space, because their widths depend on IDs, and sorts the rows below the header.
func columns(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for i, line := range lines {
		lines[i] = strings.Join(strings.Fields(line), " ")
	}
	slices.Sort(lines[min(1, len(lines)):])
	return strings.Join(lines, "\n")
}

// logDirs normalizes the output of kafka-log-dirs to one sorted line per partition, because partitions are listed in any order. It also hides the
// sizes.
func logDirs(text string) string {
	at := strings.IndexByte(text, '{')
	var d struct {
		Version int `json:"version"`
		Brokers []struct {
			Broker  int `json:"broker"`
			LogDirs []struct {
				Partitions []map[string]any `json:"partitions"`
				Error      any              `json:"error"`
			} `json:"logDirs"`
		} `json:"brokers"`
	}
	if at < 0 || json.Unmarshal([]byte(text[at:]), &d) != nil {
		return text
	}
	var lines []string
	for _, b := range d.Brokers {
		for _, dir := range b.LogDirs {
			for _, p := range dir.Partitions {
				if p["size"] != 0.0 {
					p["size"] = "bytes" // the size depends on batching and on member IDs
				}
				line, _ := json.Marshal(p)
				lines = append(lines, fmt.Sprintf("broker %d: %s", b.Broker, line))
			}
			lines = append(lines, fmt.Sprintf("broker %d: error %v", b.Broker, dir.Error))
		}
	}
	slices.Sort(lines)
	return text[:at] + strings.Join(lines, "\n")
}

// producers normalizes the table of a partition's producers. Producer IDs depend on block allocation, and the rows are in hash table order.
func producers(text string) string {
	lines := strings.Split(columns(text), "\n")
	for i, line := range lines[1:] {
		_, rest, _ := strings.Cut(line, " ")
		lines[i+1] = "<id> " + regexp.MustCompile(`\b\d{13}\b`).ReplaceAllString(rest, "<ms>")
	}
	slices.Sort(lines[1:])
	return strings.Join(lines, "\n")
}
