package console

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"kvorum/console/web"
)

// deniedError is an authorization failure, together with the permission that a page or a change requires.
type deniedError struct {
	what, requires string
	cause          error
}

func (e deniedError) Error() string {
	return fmt.Sprintf("this %s requires %s: %v", e.what, e.requires, e.cause)
}
func (e deniedError) Unwrap() error { return e.cause }

// explainDenial adds the required permission to an authorization failure, with the names in the request's path. It returns other errors unchanged.
func explainDenial(r *http.Request, what, requires string, err error) error {
	if !web.IsDenied(err) || requires == "" {
		return err
	}
	named := func(kind string) string { return strings.TrimSuffix("on the "+kind+" "+r.PathValue(kind), " ") }
	return deniedError{what, strings.NewReplacer("on the topic", named("topic"), "on the group", named("group")).Replace(requires), err}
}

// messageOf returns the text of an error. A browser shows a denial without its chain of causes, so that the user can forward it to an administrator.
func messageOf(r *http.Request, err error) string {
	denied, ok := errors.AsType[deniedError](err)
	if !ok || web.IsAPIRequest(r) {
		return err.Error()
	}
	who := "the console's principal"
	if user := sessionOf(r.Context()).user; user != "" {
		who = "user " + user
	}
	return fmt.Sprintf("This %s requires %s. The cluster denied %s with %s.", denied.what, denied.requires, who, web.KafkaErrorOf(err).Message)
}
