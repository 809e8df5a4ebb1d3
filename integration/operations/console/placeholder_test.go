//go:build processes

package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

// TestLatestPlaceholderIsVisibleWhileLoading checks the style sheet on an unfinished document, where a browser matches some selectors differently.
//
//kvorum:gate
func TestLatestPlaceholderIsVisibleWhileLoading(t *testing.T) {
	browser, checked := launch(t), make(chan struct{})
	mux := http.NewServeMux()
	mux.Handle("/style.css", http.FileServer(http.Dir("../../../console/assets")))
	mux.HandleFunc("/{$}", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `<!DOCTYPE html><meta charset="utf-8"><link rel="stylesheet" href="/style.css">`,
			`<main><p class="waiting">Loading</p><div class="waiting">Figures</div>`)
		w.(http.Flusher).Flush()
		<-checked
	})
	s := httptest.NewServer(mux)
	defer s.Close()
	defer close(checked)
	p := browser.tab(t)
	p.call("Page.navigate", map[string]any{"url": s.URL}, nil)
	if got := p.text(`new Promise(function poll(done) {
		if (document.styleSheets.length && document.querySelector("div.waiting")?.textContent) done(document.body.innerText.trim());
		else setTimeout(poll, 10, done);
	})`); got != "Figures" {
		t.Errorf("the loading page shows %q, want only the latest placeholder", got)
	}
}
