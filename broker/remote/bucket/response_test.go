package bucket

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
)

const (
	errorDocument = `<?xml version="1.0" encoding="UTF-8"?>` + "\n<Error><Code>InternalError</Code><Message>try again</Message></Error>"
	firstPage     = "<ListBucketResult><Contents><Key>a</Key></Contents><IsTruncated>true</IsTruncated><NextContinuationToken>a</NextContinuationToken>" +
		"</ListBucketResult>"
	lastPage = "<ListBucketResult><Contents><Key>b</Key></Contents><IsTruncated>false</IsTruncated></ListBucketResult>"
)

// pagedStore serves a listing of two pages. The first requests for the second page get a faulty body with status 200.
func pagedStore(t *testing.T, faulty string, failures int32) *S3 {
	var requests atomic.Int32
	return newS3(t, testConfig(serve(t, func(w http.ResponseWriter, r *http.Request, _ <-chan struct{}) {
		w.Header().Set("Content-Type", "application/xml")
		switch {
		case !r.URL.Query().Has("continuation-token"):
			_, _ = io.WriteString(w, firstPage)
		case requests.Add(1) <= failures:
			_, _ = io.WriteString(w, faulty)
		default:
			_, _ = io.WriteString(w, lastPage)
		}
	})))
}

func TestFailedPageIsNotTheEndOfAListing(t *testing.T) {
	t.Parallel()
	for name, faulty := range map[string]string{
		"an error document":    errorDocument,
		"another document":     "<Status>busy</Status>",
		"no body":              "",
		"half a page":          lastPage[:40],
		"an error in the page": "<ListBucketResult><Error><Code>InternalError</Code></Error></ListBucketResult>",
		"the same token":       firstPage,
		"no token":             "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>",
		"only a token":         "<ListBucketResult><NextContinuationToken>b</NextContinuationToken></ListBucketResult>",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			wantKeys(t, pagedStore(t, faulty, 1), "", "a", "b")
		})
	}
	t.Run("every attempt fails", func(t *testing.T) {
		t.Parallel()
		var last error
		for _, last = range pagedStore(t, errorDocument, requestAttempts).List(t.Context(), "") {
		}
		if last == nil || !strings.Contains(last.Error(), "InternalError") {
			t.Errorf("the listing ended with %v", last)
		}
	})
}

func TestErrorDocumentWithStatus200FailsEveryOperation(t *testing.T) {
	t.Parallel()
	store := newS3(t, testConfig(serve(t, func(w http.ResponseWriter, _ *http.Request, _ <-chan struct{}) {
		w.Header().Set("Content-Type", "application/xml")
		w.Header().Set("ETag", `"e"`)
		_, _ = io.WriteString(w, "<Error><Code>NoSuchBucket</Code></Error>")
	})))
	for operation, err := range everyOperation(t.Context(), store, "a") {
		if err == nil || !strings.Contains(err.Error(), "NoSuchBucket") {
			t.Errorf("%s: got %v", operation, err)
		}
	}
}

func TestListingDoesNotOmitSymbolicLinks(t *testing.T) {
	store := newDirectory(t)
	put(t, store, "moved/0/a", nil)
	put(t, store, "prod/b", nil)
	check(t, os.Symlink("../moved", filepath.Join(store.root, "prod", "topic")))
	wantKeys(t, store, "prod/", "prod/b", "prod/topic/0/a")
	check(t, os.RemoveAll(filepath.Join(store.root, "moved")))
	var last error
	for _, last = range store.List(t.Context(), "prod/") {
	}
	if last == nil {
		t.Error("a dangling link was skipped")
	}
}

// eachService runs a test with the store of each cloud service, against a server with the given handler.
func eachService(t *testing.T, name string, stallTimeout time.Duration, handle http.HandlerFunc, test func(*testing.T, Store)) {
	endpoint := serve(t, func(w http.ResponseWriter, r *http.Request, _ <-chan struct{}) { handle(w, r) })
	s3, azure := testConfig(endpoint), azureConfig(endpoint)
	s3.StallTimeout, azure.AccountKey, azure.SASToken = stallTimeout, "", "sv=1&sig=sas-secret"
	for service, store := range map[string]Store{"S3": newS3(t, s3), "Azure": newAzure(t, azure, stallTimeout)} {
		t.Run(name+" on "+service, func(t *testing.T) {
			t.Parallel()
			test(t, store)
		})
	}
}

func TestEveryOperationDetectsStall(t *testing.T) {
	t.Parallel()
	eachService(t, "hang", 20*time.Millisecond, func(http.ResponseWriter, *http.Request) { <-t.Context().Done() },
		func(t *testing.T, store Store) { wantFailures(t, store, errStalled) })
}

func TestProxyPageIsNeitherSuccessNorMissingObject(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusOK, http.StatusAccepted, http.StatusFound, http.StatusNotFound, http.StatusRequestedRangeNotSatisfiable} {
		for kind, page := range map[string]string{"HTML": "<html><body>Maintenance</body></html>", "text": "down", "XML": `<?xml version="1.0"?><Down/>`} {
			eachService(t, fmt.Sprint(kind, status), time.Minute, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("ETag", `"e"`)
				w.WriteHeader(status)
				fmt.Fprint(w, page)
			}, func(t *testing.T, store Store) {
				for operation, err := range everyOperation(t.Context(), store, "a") {
					if text := fmt.Sprint(err); errors.Is(err, ErrNotFound) || !strings.Contains(text, fmt.Sprint("status ", status)) || strings.Contains(text, "-secret") {
						t.Errorf("%s: got %v", operation, err)
					}
				}
			})
		}
	}
}

func TestEndlessResponseFails(t *testing.T) {
	t.Parallel()
	eachService(t, "error", time.Minute, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		for filler, err := make([]byte, 1<<16), error(nil); err == nil; {
			_, err = w.Write(filler)
		}
	}, func(t *testing.T, store Store) {
		for operation, err := range everyOperation(t.Context(), store, "a") {
			if !strings.Contains(fmt.Sprint(err), "exceeds the limit") {
				t.Errorf("%s: got %v", operation, err)
			}
		}
	})
	eachService(t, "listing", time.Minute, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Ms-Request-Id", "1")
		page := "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>%t</NextContinuationToken></ListBucketResult>"
		if r.FormValue("comp") == "list" {
			page = "<EnumerationResults><Blobs/><NextMarker>%t</NextMarker></EnumerationResults>"
		}
		fmt.Fprintf(w, page, r.FormValue("marker")+r.FormValue("continuation-token") != "true")
	}, func(t *testing.T, store Store) {
		var last error
		for _, last = range store.List(t.Context(), "") {
		}
		if !errors.Is(last, errRepeatedPage) {
			t.Errorf("the listing ended with %v", last)
		}
	})
}

func TestArchivedObjectsAreRecognized(t *testing.T) {
	t.Parallel()
	store := newS3(t, testConfig(serve(t, func(w http.ResponseWriter, _ *http.Request, _ <-chan struct{}) {
		w.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(w, "<Error><Code>InvalidObjectState</Code></Error>")
	})))
	if _, err := get(t.Context(), store, "a", 0, 1); !errors.Is(err, ErrArchived) || errors.Is(err, ErrDenied) {
		t.Errorf("S3: got %v", err)
	}
	blob := &http.Response{StatusCode: http.StatusConflict, Body: http.NoBody}
	if err := new(Azure).classify(&azcore.ResponseError{ErrorCode: "BlobArchived", StatusCode: blob.StatusCode, RawResponse: blob}); !errors.Is(err, ErrArchived) {
		t.Errorf("Azure: got %v", err)
	}
}
