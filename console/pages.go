package console

import "net/http"

// routes holds the pages and actions of one part of the console.
type routes struct {
	pages   []*page
	actions []*action
	// handlers write their own responses, such as streams and downloads.
	handlers []handler
}

// handler is a route that is neither a page nor an action. The request is authenticated, and sessionOf returns its session.
type handler struct {
	// pattern is a pattern of http.ServeMux, including the method.
	pattern string
	serve   func(*Console, http.ResponseWriter, *http.Request)
}

// pages, actions and handlers list everything that the console serves.
var pages, actions, handlers = joinRoutes(
	clusterRoutes,
	brokerRoutes,
	topicRoutes,
	recordRoutes,
	topicChangeRoutes,
	groupRoutes,
	reassignmentRoutes,
	transactionRoutes,
	quorumRoutes,
	securityRoutes,
	migrationRoutes,
)

func joinRoutes(all ...routes) (pages []*page, actions []*action, handlers []handler) {
	for _, r := range all {
		pages, actions, handlers = append(pages, r.pages...), append(actions, r.actions...), append(handlers, r.handlers...)
	}
	return pages, actions, handlers
}

func named(title string) func(*pageRequest) string { return func(*pageRequest) string { return title } }

func valueOf(name string) func(*pageRequest) string {
	return func(v *pageRequest) string { return v.PathValue(name) }
}
