package main_test

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/cmd/group"
)

func readText(t *testing.T, text, name string) (map[string]map[int32]int64, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "offsets.csv")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return group.ReadOffsets(path, name)
}

func TestOffsetsAreReadAsSpreadsheetsSaveThem(t *testing.T) {
	want := map[string]map[int32]int64{"orders": {0: 1234, 1: 7}}
	for _, text := range []string{
		"orders,0,1234,\norders,1,7,,\n,,,\n",
		"orders,\t0,\t1234\norders,\t1,\t7",
		"\ufeff;;\r\norders;0;1234;\r\norders;1;7;\r\n",
		"orders\t0\t1234\norders\t1\t7",
		"sep=|\norders|0|1234\norders|1|7",
		"\"sep=;\"\r\n\"Topic\";\"Partition\";\"Offset\"\r\n\"orders\";\"0\";\"1234\"\r\n\"orders\";\"1\";\"7\"",
		"\"# a, b\",,\n,offset,topic,partition\n,1234,orders,0\n,7,orders,1",
		"GROUP;TOPIC;PARTITION;NEW-OFFSET\ng;orders;0;1234\ng;orders;1;7\nother;orders;1;9",
		"a;1;c,orders,0,9\nother,orders,0,-1\ng,orders,0,1234,\norders,1,7",
	} {
		if got, err := readText(t, text, "g"); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
}

func TestAmbiguousOffsetsAreRejected(t *testing.T) {
	for text, want := range map[string]string{
		"orders,0,1.23457E+11":                   "line 1: offset 1.23457E+11 appears to be rounded",
		"sep=;\norders;0;1,23457E+11":            "line 2: offset 1,23457E+11 appears to be rounded",
		"orders,0,12345678901234500":             "rounded",
		"orders;0;1.000":                         "thousands separators",
		"orders;0;1,234,567":                     "thousands separators",
		`orders,0,"1,234"`:                       "thousands separators",
		"orders,0,5,checked":                     `invalid offset "checked"`,
		"orders,0,5\norders,1,1,234":             "line 2: too many fields",
		"orders,0,":                              "expected TOPIC,PARTITION,OFFSET",
		"topic,partition,offset\norders,0,1,234": "line 2: expected TOPIC,PARTITION,OFFSET",
		"topic,partition,lag\norders,0,5":        `column "lag"`,
		"topic,partition\norders,0":              "no OFFSET column",
		"g,orders,0,5":                           "line 1: expected TOPIC,PARTITION,OFFSET without a group",
	} {
		if got, err := readText(t, text, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v, want %q", text, got, err, want)
		}
	}
}
