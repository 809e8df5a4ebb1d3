package declared

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"kvorum/config"
	"kvorum/internal/kafka"
)

// kubernetes reads Strimzi's KafkaTopic and KafkaUser resources, including those in the lists that kubectl prints. It skips other resources, which
// often share the same files.
func (r *reader) kubernetes(resource mapping) {
	switch kind := resource.get("kind").Value; {
	case strings.HasSuffix(kind, "List") && (resource.get("items").Kind != 0 || kind == "List"):
		r.extraFields(resource, "apiVersion", "kind", "metadata", "items")
		items := resource.get("items")
		if isEmpty(items) {
			r.gap(resource.node, ScopeAll, "the %s has no items: restore its content, or remove it", kind)
			return
		}
		for _, item := range r.items(items) {
			r.kubernetes(r.mapping(item, "the item"))
		}
	case kind == "KafkaTopic":
		r.strimzi(resource, kind, ScopeTopics)
	case kind == "KafkaUser":
		r.strimzi(resource, kind, ScopeUsers)
	default:
		r.otherKind(resource, kind)
	}
}

// similarKind matches the kinds that other operators use for topics, users and ACLs, and kinds that are missing or malformed.
var similarKind = regexp.MustCompile(`(?i)^$|[^a-z0-9]|(topic|user|acl)s?(list)?$|^AccessControlList$`)

// otherKind skips a resource that is not Strimzi's. The resource is a gap if it could declare topics or users: its kind is
// similar to Strimzi's, or it embeds or patches Strimzi's resources, or it contains a section of kvorum's own format.
func (r *reader) otherKind(resource mapping, kind string) {
	if r.skipped[resource.node] {
		return
	}
	r.skipped[resource.node] = true
	r.note(resource.node, "%s is neither KafkaTopic nor KafkaUser, and is skipped", kind)
	_, misspelled := config.Nearest(kind, []string{"KafkaTopic", "KafkaUser"})
	// The definitions in Strimzi's own chart name its kinds, but cannot contain resources.
	embeds := kind != "CustomResourceDefinition" && anyNode(resource.node, func(n *yaml.Node) bool {
		return strings.Contains(n.Value, "KafkaTopic") || strings.Contains(n.Value, "KafkaUser")
	})
	joined := slices.ContainsFunc(resource.entries, func(e entry) bool { return r.isSection(e.key.Value) || e.key.Value == "meta" })
	if misspelled || similarKind.MatchString(kind) || embeds || joined {
		r.gap(resource.node, ScopeAll, "this resource of kind %q is skipped, but may declare topics or users: convert it, or remove it from the input", kind)
	}
}

// objectMetaFields are the fields of Kubernetes' ObjectMeta.
var objectMetaFields = strings.Fields(`name generateName namespace selfLink uid resourceVersion generation creationTimestamp deletionTimestamp
	deletionGracePeriodSeconds labels annotations ownerReferences finalizers managedFields clusterName`)

// strimzi reads a KafkaTopic or KafkaUser.
func (r *reader) strimzi(resource mapping, kind string, scope Scope) {
	n, meta, spec := resource.node, r.metadata(resource.get("metadata"), "metadata", "name", "annotations", "deletionTimestamp"), resource.get("spec")
	r.extraFields(resource, "apiVersion", "kind", "metadata", "spec", "status")
	r.extraFields(meta, objectMetaFields...)
	name := r.textOrNone(meta.get("name"), "metadata.name")
	if name == "" {
		r.errorf(n, "this %s has no metadata.name", kind)
		return
	}
	if reason := r.unmanagedBecause(meta); reason != "" {
		r.note(n, "%s %s %s: it is neither changed nor pruned", kind, name, reason)
		if scope == ScopeTopics {
			r.protectTopic(resource, name)
		} else {
			r.out.Unmanaged.Users[name], r.out.Unmanaged.Users["CN="+name] = true, true
		}
		return
	}
	if isNull(spec) {
		r.gap(n, scope, "%s %s has no spec: restore it, or write spec: {}", kind, name)
	}
	if scope == ScopeTopics {
		r.kafkaTopic(spec, Topic{Name: name, At: r.at(n)})
	} else {
		r.kafkaUser(spec, User{Name: name, At: r.at(n)})
	}
}

// unmanagedBecause returns why Strimzi would not reconcile a resource, or "" if it would.
func (r *reader) unmanagedBecause(meta mapping) string {
	annotations := r.metadata(meta.get("annotations"), "annotations", "strimzi.io/managed", "strimzi.io/pause-reconciliation")
	switch {
	case strings.EqualFold(annotations.get("strimzi.io/managed").Value, "false"):
		return "has the annotation strimzi.io/managed=false"
	case strings.EqualFold(annotations.get("strimzi.io/pause-reconciliation").Value, "true"):
		return "has the annotation strimzi.io/pause-reconciliation=true"
	case !isNull(meta.get("deletionTimestamp")):
		return "is being deleted in Kubernetes"
	}
	return ""
}

// protectTopic marks the topic of a skipped KafkaTopic as unmanaged, under every name that the resource has for it.
func (r *reader) protectTopic(resource mapping, name string) {
	r.out.Unmanaged.Topics[name] = true
	for _, part := range []string{"spec", "status"} {
		for _, e := range r.mapping(resource.get(part), part).entries {
			if normalizeName(e.key.Value) == "topicname" {
				r.out.Unmanaged.Topics[e.value.Value] = true
			}
		}
	}
}

// maxNotes limits the notes, which aliases can multiply.
const maxNotes = 10_000

func (r *reader) note(n *yaml.Node, format string, args ...any) {
	if len(r.out.Notes) < maxNotes {
		r.out.Notes = append(r.out.Notes, r.mistake(n, format, args...))
	}
}

func (r *reader) kafkaTopic(spec *yaml.Node, t Topic) {
	r.object(spec, "the spec of "+t.Name,
		newField("topicName", func(n *yaml.Node) { t.Name = r.text(n, "topicName") }).holding(ScopeTopics),
		newField("partitions", func(n *yaml.Node) { t.Partitions = r.number(n, "partitions", 1) }),
		newField("replicas", func(n *yaml.Node) { t.Replicas = r.number(n, "replicas", 1) }),
		newField("config", func(n *yaml.Node) { t.Configs = r.configs(n) }).holding(ScopeTopics))
	for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
		if t.Configs[key] == nil { // A template renders this for a missing value, so it must not reset the config.
			delete(t.Configs, key)
			r.tolerate(&yaml.Node{Line: spec.Line}, ScopeTopics, "config %s of topic %s has no value, and is skipped: set a value, or remove it", key, t.Name)
		}
	}
	if t.Name == "" {
		r.errorf(spec, "topicName is empty: omit it if metadata.name is the topic name")
		return
	}
	if kafka.InternalTopic(t.Name) { // Older Strimzi operators created a resource for every topic.
		r.note(spec, "topic %s is an internal topic that brokers create, and is skipped", t.Name)
		return
	}
	r.out.Topics = append(r.out.Topics, t)
}

// kafkaUser reads a KafkaUser. Like the Strimzi operator, it names a user that authenticates with TLS after the certificate subject (CN=name).
func (r *reader) kafkaUser(spec *yaml.Node, u User) {
	authentication := r.mapping(spec, "the spec of "+u.Name).get("authentication")
	login := r.mapping(authentication, "authentication").get("type")
	if authentication.Kind != 0 && login.Value == "" {
		r.gap(authentication, ScopeUsers, "authentication has no type: set the type, or remove the field")
	}
	name := u.Name
	if strings.HasPrefix(login.Value, "tls") {
		name = "CN=" + name
	}
	r.object(spec, "the spec of "+u.Name,
		newField("authentication", func(n *yaml.Node) {
			r.object(n, "authentication", ignored("type"), ignored("renewalDays"), ignored("validityDays"),
				newField("password", func(n *yaml.Node) { u.Password = r.password(n, name) }))
		}),
		newField("authorization", func(n *yaml.Node) { r.authorization(n, name) }).holding(ScopeUsers),
		newField("quotas", func(n *yaml.Node) { r.quotaOf(n, QuotaEntity{User: name}) }).holding(ScopeUsers),
		ignored("template"))
	switch strings.ToLower(login.Value) {
	case "scram-sha-512":
		u.Mechanisms = []string{"SCRAM-SHA-512"}
		r.addUser(u)
	case "", "tls", "tls-external":
	default:
		r.errorf(login, "invalid authentication.type %q: use scram-sha-512, tls or tls-external", login.Value)
	}
}

// authorization reads the ACLs of a user, in the form that Strimzi and topicctl share.
func (r *reader) authorization(n *yaml.Node, user string) {
	listed := false
	r.object(n, "authorization", ignored("type"), newField("acls", func(n *yaml.Node) {
		listed = true
		r.acls(n, "User:"+user)
	}))
	if !listed {
		r.gap(n, ScopeUsers, "authorization has no acls: restore them, or write acls: []")
	}
}
