package znode

import (
	"cmp"
	"errors"
	"fmt"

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
	if v == nil || len(v.Value) == 0 {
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

// entityKey returns a unique key for an entity. The path is not unique, because a name can be escaped in two ways, such as a%20b and a+b.
func entityKey(path string, n ConfigNode) [3]string {
	kind := Parent(path)
	if n.Client != "" || Base(kind) == "clients" && kind != ClientConfigsPath {
		kind = "clients of users"
	}
	return [3]string{kind, n.Name, n.Client}
}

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
