package zk

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strings"

	"kvorum/config"
	"kvorum/config/external"
	"kvorum/config/jaas"
	"kvorum/internal/textfile"
	"kvorum/security/login"
)

// ReadSecurity loads the files named in a node's ZooKeeper settings. javaOptions are the brokers' JVM options (KAFKA_OPTS), which name their JAAS
// file. Errors never contain secrets.
func ReadSecurity(z *config.ZooKeeper, javaOptions string) (Security, error) {
	s := Security{SetACL: z.SetACL}
	if z.TLS != nil {
		properties := maps.Clone(z.TLS)
		properties["security.protocol"] = "SSL"
		settings, err := login.FromProperties(properties)
		if err != nil {
			return s, fmt.Errorf("zookeeper.%w", err) // err starts with the name of a client config
		}
		s.TLS = settings.TLS
	}
	if z.DigestFile != "" {
		text, err := textfile.ReadProperties(z.DigestFile)
		if err != nil {
			return s, fmt.Errorf("read kvorum.zookeeper.digest.file: %w", err)
		}
		if s.Digest = strings.TrimRight(text, "\r\n"); !strings.Contains(s.Digest, ":") {
			return s, fmt.Errorf("kvorum.zookeeper.digest.file: %s does not contain USER:PASSWORD", z.DigestFile)
		}
	}
	if err := s.readLogin(z.JAASFile, javaOptions); err != nil {
		return s, err
	}
	if s.SetACL && !s.usesSASL() && s.Digest == "" && z.TLS["ssl.keystore.location"] == "" {
		return s, errors.New("zookeeper.set.acl=true requires an identity to own the znodes: authenticate to ZooKeeper as the brokers do, with their JAAS file " +
			"(kvorum.zookeeper.jaas.file) or their certificate (zookeeper.ssl.keystore.location)")
	}
	return s, nil
}

// readLogin reads the ZooKeeper credentials from a JAAS file. An explicitly configured file must contain them. The file named in javaOptions need
// not, because it may serve other purposes.
func (s *Security) readLogin(file, javaOptions string) error {
	section := jaas.Option(javaOptions, "zookeeper.sasl.clientconfig")
	if section == "" {
		section = "Client"
	}
	named := file != ""
	if !named && jaas.Option(javaOptions, "zookeeper.sasl.client") != "false" {
		file = jaas.FileOf(javaOptions)
	}
	if file == "" {
		return nil
	}
	sections, err := external.ReadJAAS(file, javaOptions)
	if err != nil {
		return fmt.Errorf("read ZooKeeper credentials: %w", err)
	}
	logins := sections[section]
	switch {
	case len(logins) == 0 && named:
		return fmt.Errorf("JAAS file %s has no section %s, which brokers use to authenticate to ZooKeeper", file, section)
	case len(logins) == 0:
		return nil
	case strings.HasSuffix(logins[0].Module, ".Krb5LoginModule"):
		s.Kerberos, err = login.Kerberos(logins[0], cmp.Or(jaas.Option(javaOptions, "zookeeper.sasl.client.username"), "zookeeper"))
	default:
		s.Login, err = digestLogin(logins[0])
	}
	if err != nil {
		return fmt.Errorf("section %s of JAAS file %s: %w", section, file, err)
	}
	return nil
}

// digestLogin returns the username and password in a JAAS entry.
func digestLogin(l jaas.Login) (Login, error) {
	out := Login{User: l.Options["username"], Password: l.Options["password"]}
	switch {
	case !strings.HasSuffix(l.Module, ".DigestLoginModule") && l.Module != jaas.Module(config.Plain): // ZooKeeper's client accepts either
		return Login{}, fmt.Errorf("unsupported Java login module %s; for a username and password, use org.apache.zookeeper.server.auth.DigestLoginModule", l.Module)
	case out.User == "" || out.Password == "":
		return Login{}, errors.New("missing username or password")
	}
	return out, nil
}
