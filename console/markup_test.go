package console_test

import (
	"strings"
	"testing"

	"golang.org/x/net/html"

	"kvorum/console/markup"
)

func TestUserInputIsEscaped(t *testing.T) {
	got := string(markup.Page("", markup.El("p", markup.Class(`a" onclick="x`), markup.To("topics", `a/b?c#d"e`),
		markup.Text("<script>alert(1)</script> & \u202egpj.exe\x00"), nil,
		markup.Parts{markup.El("br"), markup.Number(int32(7))})))
	const want = `<!doctype html>
<p class="a&#34; onclick=&#34;x" href="/topics/a%2Fb%3Fc%23d%22e">&lt;script&gt;alert(1)&lt;/script&gt; &amp; \u202egpj.exe\x00<br>7</p>`
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestDotSegmentsAreEscaped(t *testing.T) {
	for segment, want := range map[string]string{"..": "/topics/%2E%2E", ".": "/topics/%2E", "a.b": "/topics/a.b"} {
		if got := markup.Path("topics", segment); got != want {
			t.Errorf("%q: got %s, want %s", segment, got, want)
		}
	}
}

func TestURLAttributePanics(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("A accepted a URL attribute, want a panic")
		}
	}()
	markup.A("href", "javascript:alert(1)")
}

// FuzzText checks that any text and attribute value parse back as a single element that contains only text.
func FuzzText(f *testing.F) {
	f.Add("</p><script>", `" x="`)
	f.Add("\xff\x00\u202e", "&amp;")
	f.Fuzz(func(t *testing.T, text, value string) {
		doc, err := html.Parse(strings.NewReader(string(markup.Page("", markup.El("p", markup.A("title", value), markup.Text(text))))))
		if err != nil {
			t.Fatal(err)
		}
		p := doc.LastChild.LastChild.FirstChild // html, body, p
		if p == nil || p.Data != "p" || p.NextSibling != nil || len(p.Attr) != 1 || p.FirstChild != nil && (p.FirstChild.Type != html.TextNode ||
			p.FirstChild.NextSibling != nil) {
			t.Errorf("text %q and value %q were parsed as markup", text, value)
		}
	})
}
