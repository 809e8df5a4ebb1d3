package console

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/security"
	"kvorum/console/web"
	"kvorum/security/login"
)

// sharesControllerCredentials reports whether the console connects to the controllers on behalf of logged-in users. A separate config with TLS but without
// credentials only supplies the truststore for the users' own logins.
func (o *Options) sharesControllerCredentials() bool {
	if len(o.Login) == 0 || !o.SeparateControllerConfig {
		return o.AsNode
	}
	tls := o.ControllerSecurity.TLS("")
	return tls == nil || len(tls.Certificates) > 0 || o.ControllerSecurity.SASL() != nil
}

// throughControllers returns the user's access to the controllers. The controllers cannot authorize a user who connects with the console's credentials, so the
// console checks the user's permission with a broker first. If the user lacks it, withheld is true and the access has the user's own credentials.
func throughControllers(v *web.Request) (access admin.Access, withheld bool, err error) {
	own := sessionOf(v.Ctx).controllers
	if !consoleOf(v).options.sharesControllerCredentials() {
		return controllersWith(v, own), false, nil
	}
	asUser := controllersWith(v, cmp.Or(own, v.Access.Security))
	if may, err := security.May(v.Ctx, v.Cluster, kmsg.ACLOperationClusterAction); err != nil || !may {
		return asUser, true, err
	}
	shared := controllersWith(v, consoleOf(v).options.ControllerSecurity)
	if !shared.ThroughBrokers && shared.RejectsClient(v.Ctx) { // The listener expects each user's own login.
		return asUser, false, nil
	}
	return shared, false, nil
}

// controllersWith uses the controller addresses in the options, or else discovers them through the brokers.
func controllersWith(v *web.Request, security *login.Settings) admin.Access {
	if len(consoleOf(v).options.Controllers) > 0 {
		return admin.Access{Brokers: consoleOf(v).options.Controllers, Timeout: v.Access.Timeout, Security: security}
	}
	through := v.Access
	through.ThroughBrokers, through.ControllerSecurity = true, security
	return through
}
