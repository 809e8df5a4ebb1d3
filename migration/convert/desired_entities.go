package convert

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"kvorum/config/configdef"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/zkmode"
	"kvorum/migration/znode"
)

// entity adds the znode of a user, client, user and client pair, or IP address. The znode holds the quotas and, for a user, the SCRAM credentials. An
// entity without values keeps an empty znode because it may have children, as in Apache Kafka.
func (w *nodeCollector) entity(e image.QuotaEntity) {
	path := entityPath(e)
	if w.done[path] {
		return
	}
	if w.done == nil {
		w.done = map[string]bool{}
	}
	w.done[path] = true
	values := map[string]string{}
	if q := w.im.ClientQuota(e); q != nil {
		for key, value := range q.Values() {
			values[key] = quotaText(key, value)
		}
	}
	if e.User.Set && !e.User.Default && !e.ClientID.Set {
		for mechanism, name := range scramNames {
			if c := w.im.ScramCredential(e.User.Name, mechanism); c != nil {
				values[name] = znode.Scram{Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: c.Iterations}.Encode()
			}
		}
	}
	if err := checkEntityPath(e); err != nil {
		if len(values) > 0 {
			w.problem(path, znode.Orphan, fmt.Errorf("%w: its quotas and credentials exist only in the metadata log", err))
		}
		return
	}
	w.want(Node{Path: path, Data: znode.EncodeConfig(values), same: func(data []byte) bool {
		have, err := znode.DecodeConfig(data)
		if err != nil || len(have) != len(values) {
			return false
		}
		for key, text := range have {
			if want, ok := values[key]; !ok || want != canonicalQuota(key, text) {
				return false
			}
		}
		return true
	}})
}

// canonicalQuota returns the text that quotaText gives for a stored quota. It returns the text unchanged if brokers cannot parse it, so that such a
// znode is reported and rewritten.
func canonicalQuota(key, text string) string {
	v, err := parseQuota(key, text)
	if err == nil && zkmode.IsIntegerQuota(key) {
		_, err = strconv.ParseInt(text, 10, 64)
	}
	if err != nil {
		return text
	}
	return quotaText(key, v)
}

// checkEntityPath returns an error if an entity has no znode that brokers can start with.
func checkEntityPath(e image.QuotaEntity) error {
	if e.IP.Set && escaped(entityPath(e)) {
		return fmt.Errorf("brokers in ZooKeeper mode cannot resolve the address %.60q", e.IP.Name)
	}
	for _, n := range []image.QuotaName{e.User, e.ClientID, e.IP} {
		if err := zkmode.CheckName(znode.Sanitize(n.Name)); err != nil && n.Set && !n.Default {
			return err
		}
	}
	return nil
}

// entityPath returns the znode path of an entity.
func entityPath(e image.QuotaEntity) string {
	name := func(n image.QuotaName) string {
		if n.Default {
			return znode.DefaultEntity
		}
		return znode.Sanitize(n.Name)
	}
	switch {
	case e.IP.Set:
		return znode.IPConfigsPath + "/" + strings.ReplaceAll(name(e.IP), "%3A", ":") // Brokers resolve the znode name as it is.
	case e.User.Set && e.ClientID.Set:
		return znode.UserClientsPath(name(e.User)) + "/" + name(e.ClientID)
	case e.User.Set:
		return znode.UserConfigsPath + "/" + name(e.User)
	}
	return znode.ClientConfigsPath + "/" + name(e.ClientID)
}

// quotaText formats a quota as Kafka does. Integers have no fraction. Doubles follow java.lang.Double.toString, which always includes a fraction.
func quotaText(key string, v float64) string {
	switch {
	case !zkmode.IsIntegerQuota(key):
		return configdef.Value{Type: configdef.Double, Real: v}.String()
	case v >= math.MaxInt64: // As a double, Long.MAX_VALUE is rounded up and no longer fits in a long.
		return strconv.FormatInt(math.MaxInt64, 10)
	}
	return strconv.FormatInt(int64(v), 10)
}

// resource identifies an ACL resource. One znode holds all ACLs of a resource.
type resource struct {
	pattern znode.PatternType
	kind    znode.ResourceType
	name    string
}

func resourceOf(a *image.ACL) resource {
	return resource{znode.PatternType(a.PatternType), znode.ResourceType(a.ResourceType), a.ResourceName}
}

// acls adds the ACL znodes of the given resources. It scans the image's ACLs only once.
func (w *nodeCollector) acls(resources map[resource]bool) {
	if len(resources) == 0 {
		return
	}
	rules := map[resource][]znode.ACLEntry{}
	for a := range w.im.ACLs() {
		r := resourceOf(a)
		if !resources[r] {
			continue
		}
		if err := zkmode.CheckACL(a); err != nil {
			w.problem(znode.ACLPath(r.pattern, r.kind, r.name), znode.Orphan, fmt.Errorf("%w: an ACL of %.60q exists only in the metadata log", err, a.Principal))
			continue
		}
		rules[r] = append(rules[r], znode.ACLEntry{Principal: a.Principal, Host: a.Host, Operation: a.Operation, Permission: a.PermissionType})
	}
	order := make([]resource, 0, len(resources))
	for r := range resources {
		order = append(order, r)
	}
	slices.SortFunc(order, func(a, b resource) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.pattern, b.pattern), cmp.Compare(a.name, b.name))
	})
	for _, r := range order {
		w.rules(r, rules[r])
	}
}

// rules adds the ACL znode of one resource.
func (w *nodeCollector) rules(r resource, entries []znode.ACLEntry) {
	if zkmode.CheckName(r.name) != nil {
		return // Each ACL of the resource has been reported.
	}
	sortEntries(entries)
	node := znode.ACLs{Pattern: r.pattern, Type: r.kind, Name: r.name, Entries: slices.Compact(entries)}
	if len(entries) == 0 {
		w.gone(node.Path())
		return
	}
	w.want(Node{Path: node.Path(), Data: node.Encode(), same: func(data []byte) bool {
		have, err := znode.DecodeACLs(data)
		return err == nil && len(have) == len(node.Entries) &&
			!slices.ContainsFunc(have, func(e znode.ACLEntry) bool { return !slices.Contains(node.Entries, e) })
	}})
}
