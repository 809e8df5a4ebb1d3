package bucket

import (
	"fmt"
	"net/http"
	"strings"
)

// proxyPageTransport rejects the pages of a proxy whose route to the service is broken. The S3 client trusts the status alone, so it would report an
// error page as a missing object, and a maintenance page as a completed upload or deletion.
type proxyPageTransport struct{ next http.RoundTripper }

func (t proxyPageTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	if err != nil || !isProxyPage(request.Method, response) {
		return response, err
	}
	response.Body.Close()
	return nil, fmt.Errorf("the response with status %d is not from an S3 service: check the endpoint and any proxy in front of it", response.StatusCode)
}

func isProxyPage(method string, response *http.Response) bool {
	contentType := response.Header.Get("Content-Type")
	switch {
	case response.StatusCode == http.StatusNotFound:
		return !strings.Contains(contentType, "/xml")
	case response.StatusCode != http.StatusOK:
		return false
	case method == http.MethodPut:
		return response.Header.Get("ETag") == ""
	default:
		// Some services label empty responses as HTML.
		return strings.HasPrefix(contentType, "text/html") && response.ContentLength != 0
	}
}
