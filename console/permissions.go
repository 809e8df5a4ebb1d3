package console

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/console/lockout"
	"kvorum/protocol/errcode"
)

// These phrases tell a user which ACL to ask for.
const (
	describeCluster        = "the DESCRIBE permission on the cluster"
	describeClusterConfigs = "the DESCRIBE_CONFIGS permission on the cluster"
	alterCluster           = "the ALTER permission on the cluster"
	readMetadataLog        = "the CLUSTER_ACTION and DESCRIBE permissions on the cluster"
	describeTopic          = "the DESCRIBE permission on the topic"
	readTopic              = "the READ permission on the topic"
	describeGroup          = "the DESCRIBE permission on the group"
)

// kafkaErrorOf returns the error code with which the cluster rejected a request, or nil if err has none.
func kafkaErrorOf(err error) (rejected *kerr.Error) {
	if own := (*errcode.Error)(nil); errors.As(err, &own) && errors.As(kerr.ErrorForCode(int16(own.Code)), &rejected) {
		return rejected
	}
	errors.As(err, &rejected)
	return rejected
}

// isDenied reports whether a request failed because the user lacks an ACL.
func isDenied(err error) bool {
	rejected := kafkaErrorOf(err)
	return rejected != nil && strings.HasSuffix(rejected.Message, "AUTHORIZATION_FAILED")
}

// requireAlter fails unless the principal may alter the cluster. Kafka cannot validate a change of ACLs or users without applying it, so a preview would
// otherwise offer a change that is then denied.
func requireAlter(v *pageRequest) error {
	may, err := v.cluster.May(v.ctx, kmsg.ACLOperationAlter)
	if err == nil && !may {
		err = fmt.Errorf("changing ACLs and users requires %s: %w", alterCluster, kerr.ClusterAuthorizationFailed)
	}
	return err
}

// loadAuthorization calls requireAlter, and loads the state from which lockouts are predicted. If the cluster has no authorizer, it returns the state
// together with SECURITY_DISABLED.
func loadAuthorization(v *pageRequest) (state lockout.Cluster, err error) {
	if err := requireAlter(v); err != nil {
		return state, err
	}
	sess := sessionOf(v.Context())
	_, oauth := sess.credential.(*tokens) // The brokers may derive the principal from another claim than the name that the console shows.
	if sess.user != "" && !oauth {
		state.Operator = "User:" + sess.user
	} else if v.access.Security.SASL() == nil && v.access.Security.TLS("") == nil {
		state.Operator = "User:ANONYMOUS"
	}
	if state.ACLs, err = v.cluster.ACLs(v.ctx, admin.ACL{}); err == nil {
		state.Authorizer = v.cluster.Authorizer(v.ctx)
	}
	return state, err
}
