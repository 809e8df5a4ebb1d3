package textfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
)

// saved holds the same text in different encodings.
var saved = map[string]string{
	"UTF-8":          "a=ö\nb=2\n",
	"UTF-8 with BOM": "\xef\xbb\xbfa=ö\nb=2\n",
	"UTF-16LE":       "\xff\xfea\x00=\x00\xf6\x00\n\x00b\x00=\x002\x00\n\x00",
	"UTF-16BE":       "\xfe\xff\x00a\x00=\x00\xf6\x00\n\x00b\x00=\x002\x00\n",
}

func TestReadDecodesEncodings(t *testing.T) {
	file := filepath.Join(t.TempDir(), "f")
	save := func(content string) {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, content := range saved {
		save(content)
		if text, err := Read(file); err != nil || text != saved["UTF-8"] {
			t.Errorf("%s: %q, %v", name, text, err)
		}
		if text, err := io.ReadAll(NewReader(iotest.OneByteReader(strings.NewReader(content)))); err != nil || string(text) != saved["UTF-8"] {
			t.Errorf("%s as a stream: %q, %v", name, text, err)
		}
	}
	for content, want := range map[string]string{
		"a\x00=\x001\x00":       "UTF-16 without a byte order mark",
		"\xff\xfea\x00b":        "not valid UTF-16",
		"\xff\xfe\x00\xd8a\x00": "not valid UTF-16",
		"\ufeffcaf\xe9":         "line 1 is not valid UTF-8",
		"a=1\nb=caf\xe9\nc=1\n": "line 2 is not valid UTF-8",
	} {
		save(content)
		if text, err := Read(file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %q, %v; want an error with %q", content, text, err, want)
		}
	}
	save("a\r\nb\rc")
	if text, err := Read(file); err != nil || text != "a\nb\nc" {
		t.Errorf("line endings: %q, %v", text, err)
	}
	save("# caf\xe9\n")
	if text, err := ReadProperties(file); err != nil || text != "# caf\xe9\n" {
		t.Errorf("comment in another encoding: %q, %v", text, err)
	}
}

// A short line is returned without waiting for more input.
func TestLinesDoNotWait(t *testing.T) {
	r, w := io.Pipe()
	defer w.Close()
	go func() { _, _ = io.WriteString(w, "a\n") }()
	p := make([]byte, 64)
	n, err := io.ReadAtLeast(Lines(r), p, 2)
	if err != nil || string(p[:n]) != "a\n" {
		t.Errorf("%q, %v", p[:n], err)
	}
}

// The result does not depend on how the input is split into reads, and bytes that are not line endings are preserved.
func TestLines(t *testing.T) {
	inputs := map[string]string{
		"": "", "a": "a\n", "a\r\nb": "a\nb\n", "a\r\n\r\nb\r\n": "a\n\nb\n", "a\rb\r": "a\rb\r\n", "\r\r\n": "\r\n", "\xff\x01\n": "\xff\x01\n",
	}
	inputs["\xef\xbb\n"] = "\xef\xbb\n"
	for _, name := range []string{"UTF-16LE", "UTF-16BE"} {
		if got, err := io.ReadAll(Lines(iotest.OneByteReader(strings.NewReader(saved[name])))); len(got) > 0 || !errors.Is(err, errUTF16Records) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
	inputs[saved["UTF-8 with BOM"]] = saved["UTF-8"]
	for in, want := range inputs {
		for _, cut := range []func(io.Reader) io.Reader{func(r io.Reader) io.Reader { return r }, iotest.OneByteReader, iotest.DataErrReader} {
			if got, err := io.ReadAll(Lines(cut(strings.NewReader(in)))); err != nil || string(got) != want {
				t.Errorf("%q: %q, %v; want %q", in, got, err, want)
			}
		}
	}
}
