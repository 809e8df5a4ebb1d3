package connect

import (
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/config/external"
	"kvorum/internal/bounded/readall"
	"kvorum/internal/kafka"
	"kvorum/security/login"
)

// securityNames lists the -X keys for connecting to a secured cluster. The names are the same as in rpk.
var securityNames = []string{"tls.enabled", "tls.ca", "tls.cert", "tls.key", "sasl.mechanism", "user", "pass"}

// SecurityOptions maps keys from securityNames to their values.
type SecurityOptions map[string]string

// Settings returns the security settings from a client properties file, overridden by the -X options.
func (o SecurityOptions) Settings(cmd *cobra.Command, file string) (*login.Settings, error) {
	properties, err := configfile.ClientProperties(file)
	if err != nil {
		return nil, err
	}
	return o.fromProperties(cmd, properties, file)
}

// fromProperties is like Settings, for properties that have already been read from file.
func (o SecurityOptions) fromProperties(cmd *cobra.Command, properties map[string]string, file string) (*login.Settings, error) {
	if len(o) == 0 {
		return Security(env.Of(cmd), properties, file)
	}
	merged := maps.Clone(properties)
	if merged == nil {
		merged = map[string]string{}
	}
	if err := o.applyTo(cmd, merged); err != nil {
		return nil, err
	}
	return Security(env.Of(cmd), merged, "-X")
}

// Security converts client properties to security settings. from names their source in errors.
func Security(vars env.Vars, properties map[string]string, from string) (*login.Settings, error) {
	complete, err := external.WithClientJAAS(properties, configfile.JavaOptions(vars))
	if err != nil {
		return nil, &propertiesError{err, properties, from}
	}
	settings, err := login.FromProperties(complete)
	if err != nil {
		return nil, &propertiesError{fmt.Errorf("%s: %w", from, err), complete, from}
	}
	return settings, nil
}

// propertiesError is the error for client properties that are invalid or incomplete.
type propertiesError struct {
	error
	properties map[string]string
	from       string
}

// Unwrap returns the cause.
func (e *propertiesError) Unwrap() error { return e.error }

// allowNoCredentials passes on the results of Security. If users log in and the properties lack SASL credentials, it returns only their TLS settings.
func (f *BrokerFlags) allowNoCredentials(settings *login.Settings, err error) (*login.Settings, error) {
	failed, ok := errors.AsType[*propertiesError](err)
	if !ok || !f.UsersLogIn || strings.TrimSpace(failed.properties["sasl.jaas.config"]) != "" {
		return settings, err
	}
	transport := maps.Clone(failed.properties)
	switch protocol, _ := login.Protocol(transport); protocol {
	case kafka.SASLSSL:
		transport["security.protocol"] = "SSL"
	case kafka.SASLPlaintext:
		transport["security.protocol"] = "PLAINTEXT"
	default:
		return nil, err
	}
	if settings, err = login.FromProperties(transport); err != nil {
		return nil, fmt.Errorf("%s: %w", failed.from, err)
	}
	return settings, nil
}

// applyTo writes the options to p as Apache Kafka client properties.
func (o SecurityOptions) applyTo(cmd *cobra.Command, p map[string]string) error {
	protocol, err := login.Protocol(p)
	if err != nil {
		return err // falling back to another protocol could be less secure
	}
	withTLS := protocol == kafka.SSL || protocol == kafka.SASLSSL
	withLogin := protocol == kafka.SASLPlaintext || protocol == kafka.SASLSSL
	if enabled, set := o["tls.enabled"]; set {
		if withTLS = strings.EqualFold(enabled, "true"); !withTLS && !strings.EqualFold(enabled, "false") {
			return exit.UsageError("-X tls.enabled must be true or false")
		}
	} else if o["tls.ca"]+o["tls.cert"]+o["tls.key"] != "" {
		withTLS = true
	}
	if ca := o["tls.ca"]; ca != "" {
		delete(p, "ssl.truststore.certificates")
		p["ssl.truststore.location"] = ca
	}
	if (o["tls.cert"] == "") != (o["tls.key"] == "") {
		return exit.UsageError("-X tls.cert and -X tls.key must be used together")
	}
	if o["tls.cert"] != "" {
		certificate, err := readall.File(o["tls.cert"])
		key, keyErr := readall.File(o["tls.key"])
		if err := errors.Join(err, keyErr); err != nil {
			return err
		}
		delete(p, "ssl.keystore.location")
		p["ssl.keystore.certificate.chain"], p["ssl.keystore.key"] = string(certificate), string(key)
	}
	if o["user"]+o["pass"]+o["sasl.mechanism"] != "" {
		withLogin = true
		if err := o.login(cmd, p); err != nil {
			return err
		}
	}
	p["security.protocol"] = map[[2]bool]string{
		{false, false}: "PLAINTEXT", {true, false}: "SSL", {false, true}: "SASL_PLAINTEXT", {true, true}: "SASL_SSL",
	}[[2]bool{withTLS, withLogin}]
	return nil
}

// login writes the SASL mechanism, user name and password to p as Apache Kafka client properties.
func (o SecurityOptions) login(cmd *cobra.Command, p map[string]string) error {
	if o["sasl.mechanism"] != "" {
		p["sasl.mechanism"] = strings.ToUpper(o["sasl.mechanism"])
	} else if p["sasl.mechanism"] == "" {
		p["sasl.mechanism"] = "SCRAM-SHA-256" // rpk's default
	}
	if o["user"] == "" {
		if o["pass"] != "" {
			return exit.UsageError("-X pass requires -X user")
		}
		return nil // the user name and password come from the file
	}
	password, err := cli.ReadSecret(env.Of(cmd), cmd.ErrOrStderr(), "-X pass", o["pass"])
	if err != nil {
		return err
	}
	quote := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`).Replace
	p["sasl.jaas.config"] = fmt.Sprintf(`login required username="%s" password="%s";`, quote(o["user"]), quote(password))
	return nil
}
