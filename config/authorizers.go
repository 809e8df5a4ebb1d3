package config

// StandardAuthorizer is the only supported non-empty value of authorizer.class.name. It uses the ACLs in the metadata log
// (org.apache.kafka.metadata.authorizer).
const StandardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// KeepsACLsInZooKeeper reports whether class is an Apache Kafka authorizer that stores its ACLs as znodes under /kafka-acl and /kafka-acl-extended.
func KeepsACLsInZooKeeper(class string) bool {
	return class == "kafka.security.authorizer.AclAuthorizer" || class == "kafka.security.auth.SimpleAclAuthorizer"
}

// authorization reads the authorizer configs, which apply to both the broker and the controller role.
func (p *nodeParser) authorization(n *Node) {
	switch class := p.value("authorizer.class.name").Text; {
	case class == "":
		for _, name := range []string{"super.users", "allow.everyone.if.no.acl.found"} {
			if p.set(name) {
				n.WithoutEffect = append(n.WithoutEffect, name)
			}
		}
		return
	case class == StandardAuthorizer:
		n.Authorizer = true
	case KeepsACLsInZooKeeper(class):
		p.fail("authorizer.class.name", "authorizer.class.name=%s stores ACLs in ZooKeeper and is not supported; use %s", class, StandardAuthorizer)
	default:
		p.fail("authorizer.class.name", "authorizer.class.name=%s: unsupported authorizer; use %s, or leave it empty to disable authorization",
			class, StandardAuthorizer)
	}
	n.AllowEveryoneIfNoACLFound = p.value("allow.everyone.if.no.acl.found").Bool
	n.SuperUsers = p.principals("super.users")
}
