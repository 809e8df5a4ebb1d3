package console

// routes holds the pages and actions of one part of the console.
type routes struct {
	pages   []*page
	actions []*action
}

// pages and actions list everything that the console serves.
var pages, actions = joinRoutes(clusterRoutes, topicRoutes, recordRoutes, topicChangeRoutes, groupRoutes, quorumRoutes,
	securityRoutes, migrationRoutes)

func joinRoutes(all ...routes) (pages []*page, actions []*action) {
	for _, r := range all {
		pages, actions = append(pages, r.pages...), append(actions, r.actions...)
	}
	return pages, actions
}

func named(title string) func(*pageRequest) string { return func(*pageRequest) string { return title } }

func valueOf(name string) func(*pageRequest) string {
	return func(v *pageRequest) string { return v.PathValue(name) }
}
