package console

import (
	"kvorum/console/balancerpages"
	"kvorum/console/clientpages"
	"kvorum/console/mirrorpages"
	"kvorum/console/securitypages"
	"kvorum/console/web"
)

// pages and actions list the routes of all parts of the console.
var pages, actions = joinRoutes(
	clusterRoutes,
	brokerRoutes,
	topicRoutes,
	recordRoutes,
	topicChangeRoutes,
	groupRoutes,
	clientpages.Routes,
	reassignmentRoutes,
	balancerpages.Routes,
	mirrorpages.Routes,
	transactionRoutes,
	quorumRoutes,
	securitypages.Routes,
	migrationRoutes,
)

func joinRoutes(all ...web.Routes) (pages []*web.Page, actions []*web.Action) {
	for _, r := range all {
		pages, actions = append(pages, r.Pages...), append(actions, r.Actions...)
	}
	return pages, actions
}
