package jaas

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const (
	plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule"
	scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule"
)

// modules maps each SASL mechanism to its login module.
var modules = map[string]string{
	"PLAIN": plainModule, "SCRAM-SHA-256": scramModule, "SCRAM-SHA-512": scramModule, "AWS_MSK_IAM": "software.amazon.msk.auth.iam.IAMLoginModule",
	"OAUTHBEARER": "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule", "GSSAPI": "com.sun.security.auth.module.Krb5LoginModule",
}

// Module returns the login module of a SASL mechanism, or "" if the mechanism is unknown.
func Module(mechanism string) string { return modules[mechanism] }

// Server returns a node's entry for one mechanism of a listener. The section LISTENER.KafkaServer replaces the section KafkaServer completely, also
// for the mechanisms that it does not mention.
func (f File) Server(listener, mechanism string) (Login, bool) {
	section := f[strings.ToLower(listener)+".KafkaServer"]
	if section == nil {
		section = f["KafkaServer"]
	}
	return entry(section, mechanism)
}

// Client returns a client's entry for a mechanism, from the section KafkaClient.
func (f File) Client(mechanism string) (Login, bool) { return entry(f["KafkaClient"], mechanism) }

// entry combines the modules of a section into the one entry that is equivalent for a mechanism. The first module that sets an option wins.
func entry(section []Login, mechanism string) (out Login, found bool) {
	if out = (Login{Module: modules[mechanism], Options: map[string]string{}}); out.Module == "" {
		return Login{}, false
	}
	for _, l := range slices.Backward(section) {
		if l.is(out.Module) {
			maps.Copy(out.Options, l.Options)
			found = true
		}
		// Java runs every module of the section, and PLAIN and SCRAM both use the first user name and password that any of them provides.
		if out.usesPassword() && l.usesPassword() && l.Options["username"] != "" {
			out.Options["username"], out.Options["password"], found = l.Options["username"], l.Options["password"], true
		}
	}
	return out, found
}

// is compares class names without their packages, because vendors repackage the modules.
func (l Login) is(module string) bool {
	return strings.HasSuffix("."+l.Module, module[strings.LastIndexByte(module, '.'):])
}

func (l Login) usesPassword() bool { return l.is(plainModule) || l.is(scramModule) }

var systemProperty = regexp.MustCompile(`\$\{[^{}][^}]*\}`)

// Expand replaces each ${name} in the option values with a system property, as Java does when it reads a JAAS file. An undefined property is an
// error, so that its name never becomes a password.
func (f File) Expand(property func(name string) string) error {
	for _, section := range slices.Sorted(maps.Keys(f)) {
		for _, l := range f[section] {
			for _, option := range slices.Sorted(maps.Keys(l.Options)) {
				defined := true
				l.Options[option] = systemProperty.ReplaceAllStringFunc(l.Options[option], func(text string) string {
					value := property(text[2 : len(text)-1])
					defined = defined && value != ""
					return value
				})
				if !defined {
					return fmt.Errorf("section %s: %s refers to a system property that no -D option defines; config providers do not apply to JAAS files",
						section, option)
				}
			}
		}
	}
	return nil
}
