package console

import (
	"errors"
	"fmt"
	"net/http"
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
	alterClusterConfigs    = "the ALTER_CONFIGS permission on the cluster"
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
	if !isDenied(err) || requires == "" {
		return err
	}
	named := func(kind string) string { return strings.TrimSuffix("on the "+kind+" "+r.PathValue(kind), " ") }
	return deniedError{what, strings.NewReplacer("on the topic", named("topic"), "on the group", named("group")).Replace(requires), err}
}

// messageOf returns the text of an error. A browser shows a denial without its chain of causes, so that the user can forward it to an administrator.
func messageOf(r *http.Request, err error) string {
	denied, ok := errors.AsType[deniedError](err)
	if !ok || isAPIRequest(r) {
		return err.Error()
	}
	who := "the console's principal"
	if user := sessionOf(r.Context()).user; user != "" {
		who = "user " + user
	}
	return fmt.Sprintf("This %s requires %s. The cluster denied %s with %s.", denied.what, denied.requires, who, kafkaErrorOf(err).Message)
}

// requireAlter fails unless the principal may alter the cluster. Kafka cannot validate a change of ACLs or users without applying it, so a preview would
// otherwise offer a change that is then denied.
func requireAlter(v *pageRequest) error {
	may, err := v.cluster.May(v.ctx, kmsg.ACLOperationAlter)
	if err == nil && !may {
		err = kerr.ClusterAuthorizationFailed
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
