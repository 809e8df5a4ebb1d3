package schemas

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
)

func registryThatServes(t *testing.T, serve http.HandlerFunc) *Registry {
	server := httptest.NewServer(serve)
	t.Cleanup(server.Close)
	r, err := Open(map[string]string{URLKey: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	r.timeout = time.Minute
	return r
}

func TestReferencesShareOneSizeLimit(t *testing.T) {
	var requests atomic.Int32
	r := registryThatServes(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"schemaType":"JSON","schema":"{}%1000s","references":[{"name":"next","subject":"s","version":%d}]}`, "", requests.Add(1))
	})
	ctx, cancel := r.operation(t.Context())
	defer cancel()
	received(ctx).Store(maxOperationBytes - 5000)
	if _, err := r.fetch(ctx, schemaID{number: 1}); err == nil || !strings.Contains(err.Error(), "responses for one schema") || requests.Load() != 5 {
		t.Errorf("got error %v after %d requests", err, requests.Load())
	}
}

func TestCacheIsLimitedByBytes(t *testing.T) {
	r := registryThatServes(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"schemaType":"JSON","schema":"{}%1000s"}`, "")
	})
	r.bytes = maxCachedBytes - 2500
	var id schemaID
	for _, want := range []int{1, 2, 1, 2, 3} {
		id.number++
		if _, err := r.find(t.Context(), id); err != nil || len(r.schemas) != want {
			t.Errorf("schema %s: got %d cached schemas and error %v, want %d", id, len(r.schemas), err, want)
		}
	}
}

func TestLargeErrorResponsesAreTruncated(t *testing.T) {
	long := strings.Repeat("x", 200_000)
	for code, body := range map[int]string{0: long, 40403: `{"message":"` + long + `","error_code":40403}`} {
		r := registryThatServes(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, body, http.StatusNotFound) })
		_, err := r.find(t.Context(), schemaID{number: 1})
		if e, ok := errors.AsType[*sr.ResponseError](err); !ok || e.ErrorCode != code || len(e.Raw)+len(err.Error()) > 3*maxErrorBytes {
			t.Errorf("got error %.100v, want a short one with code %d", err, code)
		}
	}
}
