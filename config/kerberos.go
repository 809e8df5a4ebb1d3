package config

import "strings"

// Kerberos is the GSSAPI configuration of a listener.
type Kerberos struct {
	// Principal is the service principal, and KeyTab is the path of the keytab that holds its keys.
	Principal, KeyTab string
	// Rules maps Kerberos principals to user names (sasl.kerberos.principal.to.local.rules).
	Rules []string
}

const (
	// KerberosModule is the Java class of the Kerberos JAAS login module.
	KerberosModule = "com.sun.security.auth.module.Krb5LoginModule"
	// KerberosJAASExample is an example JAAS config for a node.
	KerberosJAASExample = KerberosModule + ` required useKeyTab=true keyTab="/PATH/kafka.keytab" principal="kafka/HOST@REALM";`
)

// kerberos reads the service principal and keytab of a listener. The node also uses them to authenticate to the same listener of other nodes. It
// returns nil if they are missing. chosen is the config that selected GSSAPI, explicitly or by default.
func (p *nodeParser) kerberos(listener, chosen string) *Kerberos {
	line, key, ok := p.login(listener, GSSAPI, "Krb5LoginModule")
	rules, _ := p.mechanismValue(listener, GSSAPI, "sasl.kerberos.principal.to.local.rules")
	k := &Kerberos{Principal: line.Options["principal"], KeyTab: strings.TrimPrefix(line.Options["keyTab"], "FILE:"), Rules: rules.List}
	if ok && k.Principal != "" && k.KeyTab != "" {
		return k
	}
	if ok || !p.set(key) { // otherwise login has already reported the error
		p.fail(key, "listener %s: GSSAPI (Kerberos) needs a keytab and a principal; set %s to another mechanism, or set %s=%s",
			listener, chosen, key, KerberosJAASExample)
	}
	return nil
}
