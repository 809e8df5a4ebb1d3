package source

import (
	"fmt"
	"path"
	"strings"

	"kvorum/security/login"
)

const awsHostsConfig = "kvorum.mirror.aws.hosts"

// checkIAMHost returns an error if the credentials specify IAM authentication, and server.properties does not allow that for the host. The creator of a
// mirror chooses the bootstrap servers, and those choose the other brokers. Each of them receives the access key ID and the session token of this broker,
// with a signature that it could replay to an MSK cluster.
func (id *identity) checkIAMHost(static map[string]string, host string) error {
	if !login.IsIAM(id.settings.SASL()) {
		return nil
	}
	// An IPv6 address can end with any text as its zone, as in ::1%.example.com, and must not pass for a name.
	if host != "" && !strings.ContainsAny(host, ":%") {
		for pattern := range strings.SplitSeq(strings.ToLower(static[awsHostsConfig]), ",") {
			if allowed, _ := path.Match(strings.TrimSpace(pattern), strings.ToLower(host)); allowed { // A malformed pattern allows nothing.
				return nil
			}
		}
	}
	return fmt.Errorf("this broker may not use IAM authentication with the host %.255q; if the host belongs to your MSK cluster, add it to %s in the "+
		"server.properties of every broker, and restart the brokers", host, awsHostsConfig)
}
