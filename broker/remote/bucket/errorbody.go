package bucket

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
)

const (
	// maxPageBytes limits one page of a listing. A page has at most 1,000 keys of 1,024 bytes, which URL encoding can triple.
	maxPageBytes = 32 << 20
	// errorPeekBytes is enough to find the root element of an error document.
	errorPeekBytes = 512
)

// errorBodyTransport examines the responses with status 200. S3 can fail after it has sent that status, and then sends an error document. The S3 client
// would decode such a document, or any other XML, as an empty last page of a listing, or take it for a deletion or for the content of an object.
type errorBodyTransport struct{ next http.RoundTripper }

func (t errorBodyTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	if err != nil || response.StatusCode != http.StatusOK {
		return response, err
	}
	root, limit := listingRoot(request), int64(maxPageBytes+1)
	if root == "" {
		if request.Method == http.MethodGet && !strings.Contains(response.Header.Get("Content-Type"), "xml") {
			return response, nil
		}
		limit = errorPeekBytes
	}
	start, err := io.ReadAll(io.LimitReader(response.Body, limit))
	switch {
	case err != nil:
	case rootElement(start) == "Error":
		// The client then reports the document's error code, and retries as it does after any other internal error.
		response.StatusCode, response.Status = http.StatusInternalServerError, "500 Internal Server Error"
	case root != "":
		err = checkPage(start, root, request.URL.Query().Get("continuation-token"))
	}
	if err != nil {
		response.Body.Close()
		return nil, err
	}
	response.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(start), response.Body), response.Body}
	return response, nil
}

// The root elements of the pages of listings.
const objectsRoot, uploadsRoot = "ListBucketResult", "ListMultipartUploadsResult"

// listingRoot returns the root element that the response to a request for a page must have, or "" for any other request.
func listingRoot(request *http.Request) string {
	switch query := request.URL.Query(); {
	case request.Method != http.MethodGet:
	case query.Has("list-type"):
		return objectsRoot
	case query.Has("uploads"):
		return uploadsRoot
	}
	return ""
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

// checkPage returns an error unless text is a complete page that is either the last one or leads to another one. token is the token that requested it.
func checkPage(text []byte, root, token string) error {
	var page struct {
		XMLName               xml.Name
		IsTruncated           *bool
		NextContinuationToken string
		Error                 *struct{}
	}
	if len(text) > maxPageBytes {
		return fmt.Errorf("a page of the listing has more than %d bytes", maxPageBytes)
	}
	if err := xml.Unmarshal(text, &page); err != nil {
		return fmt.Errorf("a page of the listing is incomplete or malformed: %v", err) // The client does not retry an error that wraps io.EOF.
	}
	switch next := page.NextContinuationToken; {
	case page.XMLName.Local != root:
		return fmt.Errorf("the response is not a page of a listing: its root element is %.100q", page.XMLName.Local)
	case page.Error != nil:
		return errors.New("a page of the listing contains an error")
	case page.IsTruncated == nil && next != "":
		return errors.New("a page of the listing has a continuation token, but is not marked as truncated")
	case root == objectsRoot && page.IsTruncated != nil && *page.IsTruncated && (next == "" || next == token):
		return errors.New("a page of the listing is truncated, but has no new continuation token")
	}
	return nil
}
