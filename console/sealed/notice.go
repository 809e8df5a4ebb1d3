package sealed

import (
	"net/http"
	"net/url"
	"strings"
)

const (
	// noticeSeconds is the lifetime of a notice. The browser follows the redirect to the page that shows it immediately.
	noticeSeconds = 30
	// noticeBytes keeps the cookie small, because a notice can contain a name of any length.
	noticeBytes = 300
	noticeField = "notice"
)

// SetNotice stores a text for the next page in a cookie that has the attributes of template. Other applications on the host can read and set cookies, so
// the text is encrypted.
func SetNotice(w http.ResponseWriter, template http.Cookie, secret, text string) {
	if len(text) > noticeBytes {
		text = strings.ToValidUTF8(text[:noticeBytes], "") + "…"
	}
	fields := url.Values{noticeField: {text}}
	if Seal(secret, fields, []string{noticeField}) == nil {
		template.Value, template.MaxAge = fields.Get(prefix+noticeField), noticeSeconds
		http.SetCookie(w, &template)
	}
}

// TakeNotice returns the text that SetNotice stored, or "" if there is none, and deletes its cookie.
func TakeNotice(w http.ResponseWriter, r *http.Request, template http.Cookie, secret string) string {
	cookie, err := r.Cookie(template.Name)
	if err != nil {
		return ""
	}
	template.MaxAge = -1
	http.SetCookie(w, &template)
	fields, _ := Open(secret, url.Values{prefix + noticeField: {cookie.Value}}) // The notice of another session is discarded.
	return fields.Get(noticeField)
}
