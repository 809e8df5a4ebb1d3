package securitypages

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/security"
	"kvorum/console/lockout"
	"kvorum/console/web"
)

// requireAlter fails unless the principal may alter the cluster. Kafka cannot validate a change of ACLs or users without applying it, so a preview would
// otherwise offer a change that is then denied.
func requireAlter(v *web.Request) error {
	may, err := security.May(v.Ctx, v.Cluster, kmsg.ACLOperationAlter)
	if err == nil && !may {
		err = kerr.ClusterAuthorizationFailed
	}
	return err
}

// loadAuthorization calls requireAlter, and loads the state from which lockouts are predicted. If the cluster has no authorizer, it returns the state
// together with SECURITY_DISABLED.
func loadAuthorization(v *web.Request) (state lockout.Cluster, err error) {
	if err := requireAlter(v); err != nil {
		return state, err
	}
	state.Operator = v.Principal
	if state.ACLs, err = security.ACLs(v.Ctx, v.Cluster, security.ACL{}); err == nil {
		state.Authorizer = security.DescribeAuthorizer(v.Ctx, v.Cluster)
	}
	return state, err
}
