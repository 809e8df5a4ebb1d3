package bucket

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"kvorum/internal/bounded/readall"
)

const (
	// maxPageBytes limits one page of a listing. A page has at most 1,000 keys of 1,024 bytes, which URL encoding can triple.
	maxPageBytes = 32 << 20
	// maxPageTags limits the memory of a decoded page. A full page has fewer than 100,000 tags.
	maxPageTags = 1 << 20
	// maxDocumentBytes limits any other response that is not the content of an object.
	maxDocumentBytes = 1 << 20
)

// The root elements of the pages of listings.
const objectsRoot, uploadsRoot, blobsRoot = "ListBucketResult", "ListMultipartUploadsResult", "EnumerationResults"

// expectation describes the successful response to a request.
type expectation struct {
	// content is true if the body is the content of an object.
	content bool
	// root is a part of the name of the document's root element. It is empty if the response needs no body.
	root string
	// otherRoot is the name that some services use instead, or "".
	otherRoot string
	// header is a header that the response must have, or "".
	header string
}

func (e expectation) isPage() bool {
	return slices.Contains([]string{objectsRoot, uploadsRoot, blobsRoot}, e.root)
}

// checkingTransport limits the size of responses, and rejects the responses that the service cannot have sent. The SDKs trust the status alone, so they
// would take a proxy's maintenance page for a completed upload, a deletion or an empty listing. A document is recognized by its body, because some
// services label XML as HTML.
type checkingTransport struct {
	next   http.RoundTripper
	expect func(*http.Request) expectation
	// onError, if it is set, sees each error response.
	onError func(header http.Header, document []byte)
}

func (t checkingTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	want, limit := t.expect(request), int64(maxDocumentBytes)
	if want.content && isContent(response, want) {
		return response, nil
	} else if want.isPage() {
		limit = maxPageBytes
	}
	body, err := readall.From(response.Body, limit)
	if response.Body.Close(); err != nil {
		return nil, fmt.Errorf("read the response with status %d: %w", response.StatusCode, err)
	} else if bytes.Count(body, []byte("<")) > maxPageTags {
		return nil, fmt.Errorf("the response has more than %d XML tags", maxPageTags)
	}
	switch root, succeeded := rootElement(body), response.StatusCode < http.StatusMultipleChoices; {
	case root == "Error" && succeeded:
		// S3 can fail after it has sent status 200. The SDK now reports the document's error code, and retries as after any other internal error.
		response.StatusCode, response.Status = http.StatusInternalServerError, "500 Internal Server Error"
	case root == "Error":
	case succeeded && !want.matches(response.Header, root, body), response.StatusCode == http.StatusNotFound && request.Method != http.MethodHead:
		err = fmt.Errorf("the response with status %d is not from the object store: check the endpoint and any proxy in front of it", response.StatusCode)
	case !succeeded:
		body = nil // Only the status of a proxy's error page is meaningful.
	case want.isPage():
		err = checkPage(body, want.root, request.URL.Query())
	}
	if err != nil {
		return nil, err
	}
	if t.onError != nil && response.StatusCode >= http.StatusMultipleChoices {
		t.onError(response.Header, body)
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, nil
}

// isContent reports whether a response is the content of an object. Neither kvorum nor the plugin stores objects as HTML or XML, but some services
// label empty responses as HTML.
func isContent(response *http.Response, want expectation) bool {
	kind := response.Header.Get("Content-Type")
	markup := (strings.HasPrefix(kind, "text/html") || strings.Contains(kind, "xml")) && response.ContentLength != 0
	return response.Header.Get(want.header) != "" && (response.StatusCode == http.StatusPartialContent || response.StatusCode == http.StatusOK && !markup)
}

// matches reports whether a response with a successful status is the expected one.
func (e expectation) matches(header http.Header, root string, body []byte) bool {
	switch {
	case e.header != "" && header.Get(e.header) == "":
		return false
	case e.content:
		return root == "" && !strings.HasPrefix(header.Get("Content-Type"), "text/html")
	case e.root != "":
		return strings.Contains(root, e.root) || root != "" && root == e.otherRoot
	}
	// Some services add a document, such as PutObjectResponse.
	return len(bytes.TrimSpace(body)) == 0 || strings.HasSuffix(root, "Result") || strings.HasSuffix(root, "Response")
}

// rootElement returns the name of the first element of an XML document, or "" if the text does not start like one.
func rootElement(text []byte) string {
	for decoder := xml.NewDecoder(bytes.NewReader(text)); ; {
		token, err := decoder.RawToken()
		if err != nil {
			return ""
		}
		if element, ok := token.(xml.StartElement); ok {
			return element.Name.Local
		}
	}
}

// checkPage returns an error unless text is a complete page that is either the last one or leads to another one. query is the query that requested it.
func checkPage(text []byte, root string, query url.Values) error {
	var page struct {
		IsTruncated                       *bool
		NextContinuationToken, NextMarker string
		Error, Blobs                      *struct{}
	}
	if err := xml.Unmarshal(text, &page); err != nil {
		return errors.New("a page of the listing is incomplete or malformed: " + sanitize(err.Error()))
	}
	switch next := page.NextContinuationToken; {
	case page.Error != nil:
		return errors.New("a page of the listing contains an error")
	case root == blobsRoot && page.Blobs == nil:
		return errors.New("a page of the listing has no list of blobs")
	case page.IsTruncated == nil && next != "":
		return errors.New("a page of the listing has a continuation token, but is not marked as truncated")
	case root == objectsRoot && valueOf(page.IsTruncated) && (next == "" || next == query.Get("continuation-token")),
		root == blobsRoot && page.NextMarker != "" && page.NextMarker == query.Get("marker"):
		return errors.New("a page of the listing is truncated, but has no new continuation token")
	}
	return nil
}
