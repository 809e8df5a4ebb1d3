// Package figures passes the results of benchmarks to integration/bench/publish, which writes them into the manual.
package figures

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"testing"
)

// FileVariable is the environment variable that names the file to which Record appends. Without it, figures are only logged.
const FileVariable = "KVORUM_BENCH_FIGURES"

// Column is the heading of a column in a table of figures.
type Column string

// The columns of a comparison. Kvorum and Apache have their default flush configs, unless a row specifies another one.
const (
	Kvorum        Column = "kvorum"
	Apache        Column = "Apache Kafka 4.4.0"
	ApacheFlushed Column = Apache + ", `flush.messages=1`"
)

// Figure is one cell of a table.
type Figure struct {
	// Test is the name of the test that measured the figure, which determines the table. Record sets it.
	Test   string
	Row    string
	Column Column
	Text   string
	// Number is the value from which the ratio is calculated. It is 0 if the row has no ratio.
	Number float64
	// Remark marks a figure that is printed below the table instead of in a cell.
	Remark bool
}

// Record logs a figure and appends it to the file in FileVariable.
func Record(t testing.TB, f Figure) {
	t.Helper()
	t.Logf("%s: %s: %s", f.Column, f.Row, f.Text)
	path := os.Getenv(FileVariable)
	if path == "" {
		return
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	f.Test = t.Name()
	if err := errors.Join(json.NewEncoder(file).Encode(f), file.Close()); err != nil {
		t.Fatalf("write %s: %v", path, err)
	}
}

// Read returns the figures in a file, in the order in which they were recorded.
func Read(path string) (all []Figure, err error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	for decoder := json.NewDecoder(file); ; {
		var f Figure
		if err := decoder.Decode(&f); errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, fmt.Errorf("read %s: %w", path, err)
		}
		all = append(all, f)
	}
}
