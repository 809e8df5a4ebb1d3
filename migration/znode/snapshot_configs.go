package znode

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/zkmode"
)

// configs decodes broker configs, quotas and SCRAM credentials.
func (d *decoder) configs() {
	for _, name := range d.t.Children(BrokerConfigsPath) {
		path := BrokerConfigsPath + "/" + name
		if name != DefaultEntity {
			_, err := brokerID(name)
			if err = cmp.Or(err, zkmode.CheckResource(image.Resource{Type: image.ResourceBroker, Name: name})); err != nil {
				d.problem(path, Blocking, err)
				continue
			}
		}
		d.config(&d.s.BrokerConfigs, path, name, "")
	}
	for _, name := range d.t.Children(UserConfigsPath) {
		d.config(&d.s.Users, UserConfigsPath+"/"+name, name, "")
		for _, client := range d.t.Children(UserClientsPath(name)) {
			d.config(&d.s.UserClients, UserClientsPath(name)+"/"+client, name, client)
		}
	}
	for _, name := range d.t.Children(ClientConfigsPath) {
		d.config(&d.s.Clients, ClientConfigsPath+"/"+name, name, "")
	}
	for _, name := range d.t.Children(IPConfigsPath) {
		d.config(&d.s.IPs, IPConfigsPath+"/"+name, name, "")
	}
}

// config decodes one config znode. It skips znodes without values, which Kafka leaves behind when the last value is removed.
func (d *decoder) config(into *[]ConfigNode, path, name, client string) {
	v := read(d, path, DecodeConfig)
	if v == nil {
		return
	}
	if canonical := canonicalEntityPath(path); canonical != path {
		if _, twin := d.t.Get(canonical); twin || len(v.Value) > 0 {
			d.problem(path, Blocking, fmt.Errorf("%w (%s): the migration would change which quotas and credentials apply", ErrEntityName, canonical))
		}
		return
	}
	if len(v.Value) == 0 {
		return
	}
	node := ConfigNode{Path: path, Config: v.Value}
	var err error
	if node.Name, err = entityName(name); err == nil && client != "" {
		node.Client, err = entityName(client)
	}
	if other, twice := d.entities[entityKey(path, node)]; err == nil && twice {
		err = fmt.Errorf("znode %s refers to the same entity", other)
	}
	if err != nil {
		d.problem(path, Blocking, err)
		return
	}
	d.entities[entityKey(path, node)] = path
	*into = append(*into, node)
}

// ErrEntityName is the cause of the problem for a user or client znode with a name such as a+b, which Apache Kafka writes as a%20b.
//
// Brokers in ZooKeeper mode look up a user's quotas by the escaped name, so they ignore quotas that the metadata copy would activate. They do decode
// client IDs and the owners of SCRAM credentials, and then the znode that they read last replaces the other, even if it is empty. Dual write would
// therefore revoke those values when it moves them to the canonical znode.
var ErrEntityName = errors.New("the name is not escaped as Apache Kafka escapes it")

// canonicalEntityPath returns the path that Apache Kafka would write for the same user or client. It leaves other paths and invalid names unchanged.
func canonicalEntityPath(path string) string {
	if !strings.HasPrefix(path, UserConfigsPath) && !strings.HasPrefix(path, ClientConfigsPath) {
		return path
	}
	parts := strings.Split(path, "/")
	for i, part := range parts {
		if name, err := entityName(part); err == nil {
			parts[i] = EntityNode(name)
		}
	}
	return strings.Join(parts, "/")
}

// entityKey returns a unique key for an entity. The path is not unique, because an IPv6 address can be written with or without escapes.
func entityKey(path string, n ConfigNode) [3]string { return [3]string{Parent(path), n.Name, n.Client} }

// entityName returns the entity name for a znode name, or "" for the default entity.
func entityName(node string) (string, error) {
	if node == DefaultEntity {
		return "", nil
	}
	name, err := Desanitize(node)
	if err != nil {
		return "", fmt.Errorf("invalid znode name: %w", err)
	}
	if name == "" {
		return "", errors.New("the znode name is empty")
	}
	return name, nil
}

// EntityNode returns the znode name for an entity, where "" is the default entity. It is the inverse of the mapping in Decode.
func EntityNode(name string) string {
	if name == "" {
		return DefaultEntity
	}
	return Sanitize(name)
}
