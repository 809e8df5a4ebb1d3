package console

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"kvorum/console/markup"
	"kvorum/console/sealed"
	"kvorum/console/web"
	"kvorum/migration/progress"
)

func TestHeaderNamesTheCluster(t *testing.T) {
	t.Parallel()
	c, s := openShared(t)
	get(t, s, "/", c.Token())
	id, _ := c.identity.get()
	if _, page := get(t, s, "/quorum", c.Token()); id == "" || !strings.Contains(page, ">"+id+"</strong>") {
		t.Errorf("the header does not show the cluster ID %q: %s", id, page)
	}
	if _, page := get(t, s, "/quorum", ""); strings.Contains(page, id) || strings.Contains(page, "<nav") {
		t.Errorf("a visitor without a token sees the cluster ID or the navigation: %s", page)
	}
	named := New(Options{ClusterName: xssPayload})
	if header := renderHTML(named.header(named.tokenSession(), "")); !strings.Contains(header, "alert(1)") || scripts(t, header) != 0 {
		t.Errorf("the header does not show the configured name as text: %s", header)
	}
}

func TestMigrationIsListedOnlyWhileRelevant(t *testing.T) {
	c := New(Options{})
	for _, step := range []struct {
		status migrationStatus
		under  string
		listed bool
	}{
		{migrationStatus{}, "", false},
		{migrationStatus{}, migrationSection, true},
		{migrationStatus{onZooKeeper: true}, "", true},
		{migrationStatus{Progress: &progress.Progress{State: "DUAL_WRITE"}}, "", true},
		{migrationStatus{requires: web.DescribeCluster}, "", true}, // A user without the permission learns nothing new.
		{migrationStatus{Progress: &progress.Progress{State: "KRAFT_MODE"}}, "", false},
	} {
		c.identity.observe(step.status)
		if listed := strings.Contains(renderHTML(c.header(c.tokenSession(), step.under)), `"/migration"`); listed != step.listed {
			t.Errorf("%+v: listed is %t", step, listed)
		}
	}
}

func TestRestrictedViewerDoesNotHideMigration(t *testing.T) {
	t.Parallel()
	u := newRestrictedUser(t)
	u.sees("/topics")
	if !u.server.Config.Handler.(*Console).identity.startAttempt(time.Now().Add(identifyRetry)) {
		t.Error("the console stopped looking for a migration after the page view of a user who may not see one")
	}
}

func TestErrorPagesOfferNextStep(t *testing.T) {
	t.Parallel()
	c, s := openShared(t)
	for path, want := range map[string]string{"/nope": "Go to Cluster", "/topics/nope": "Go to Topics", "/quorum/changes?until=never": "Go back"} {
		if _, page := get(t, s, path, c.Token()); !strings.Contains(page, want) || !strings.Contains(page, `role="alert"`) {
			t.Errorf("%s has no alert or no button %q: %s", path, want, page)
		}
	}
}

func TestPreviewPassesSecretsOnEncrypted(t *testing.T) {
	const password = "correct-horse"
	sess := &session{secret: "one"}
	r := httptest.NewRequestWithContext(sess.in(t.Context()), http.MethodPost, "/users", nil)
	r.PostForm = url.Values{"password": {password}, "operation": {"read", "write"}}
	p := &web.Plan{Steps: []web.Step{{What: "user"}}, Secrets: []string{"password"}, Destructive: true, Back: "/security", Button: "Replace"}
	preview := string(markup.Inner("", showPlan(&web.Request{Request: r, AllowChanges: true}, p, false)))
	if strings.Contains(preview, password) || !strings.Contains(preview, `"destructive">Replace<`) || !strings.Contains(preview, `"/security">Cancel<`) {
		t.Errorf("want a destructive button, Cancel and no password: %s", preview)
	}
	sent := url.Values{}
	for _, field := range regexp.MustCompile(`name="(.*?)" value="(.*?)"`).FindAllStringSubmatch(preview, -1) {
		sent.Add(field[1], field[2])
	}
	if got, err := sealed.Open(sess.secret, sent); err != nil || got.Get("password") != password || len(got["operation"]) != 2 {
		t.Errorf("the confirming request has the fields %v: %v", got, err)
	}
	if _, err := sealed.Open("other", sent); err == nil {
		t.Error("another session can decrypt the password")
	}
}
