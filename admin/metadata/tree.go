package metadata

import (
	"fmt"
	"io"
	"iter"
	"strings"
	"unicode"

	"kvorum/admin/advice"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// Node is an entry in the metadata tree: a directory, or a leaf with a value. Children are generated on demand, so a tree of a million partitions
// needs no additional memory.
type Node struct {
	Name     string
	Value    string // for a leaf, one line of JSON or plain text
	children iter.Seq[Node]
}

// Directory reports whether the node may have children.
func (n Node) Directory() bool { return n.children != nil }

// Children iterates over the entries of a directory, in a deterministic order.
func (n Node) Children() iter.Seq[Node] {
	if n.children == nil {
		return func(func(Node) bool) {}
	}
	return n.children
}

// Find returns the node at a path such as /topics/orders/0. Write a slash within a name as %2F; topic names never contain one.
func (n Node) Find(path string) (Node, error) {
	at, walked := n, ""
	for _, name := range strings.Split(strings.Trim(path, "/"), "/") {
		if name == "" {
			continue
		}
		next, ok := at.child(name)
		if !ok {
			return Node{}, advice.Errorf(advice.ListMetadata, "%s has no entry %s", orRoot(walked), name)
		}
		at, walked = next, walked+"/"+name
	}
	return at, nil
}

func (n Node) child(name string) (Node, bool) {
	for c := range n.Children() {
		if c.Name == name {
			return c, true
		}
	}
	return Node{}, false
}

func orRoot(path string) string {
	if path == "" {
		return "/"
	}
	return path
}

// WriteTree writes n and its descendants with their values as an indented tree, up to depth levels; 0 means no limit.
func (n Node) WriteTree(w io.Writer, depth int) error { return n.writeTree(w, "", depth) }

func (n Node) writeTree(w io.Writer, indent string, depth int) error {
	text := n.Name
	switch {
	case n.Directory() && n.Name != "/":
		text += "/"
	case !n.Directory():
		text += " = " + n.Value
	}
	if _, err := fmt.Fprintln(w, indent+text); err != nil {
		return err
	}
	if depth == 1 {
		return nil
	}
	for c := range n.Children() {
		if err := c.writeTree(w, indent+"  ", depth-1); err != nil {
			return err
		}
	}
	return nil
}

// Leaves calls f for every leaf at or below n. path is the path of n and is the prefix of each leaf's path.
func (n Node) Leaves(path string, f func(path, value string) error) error {
	if !n.Directory() {
		return f(path, n.Value)
	}
	for c := range n.Children() {
		if err := c.Leaves(strings.TrimSuffix(path, "/")+"/"+c.Name, f); err != nil {
			return err
		}
	}
	return nil
}

func leaf(name string, value any) Node {
	text, ok := value.(string)
	if !ok || strings.ContainsFunc(text, unicode.IsControl) {
		text = plainJSON(value) // keeps the value on one line
	}
	return Node{Name: escaped(name), Value: text}
}

func directory(name string, children iter.Seq[Node]) Node {
	return Node{Name: escaped(name), children: children}
}

func escaped(name string) string { return strings.ReplaceAll(name, "/", "%2F") }

func nodes(list ...Node) iter.Seq[Node] {
	return func(yield func(Node) bool) {
		for _, n := range list {
			if !yield(n) {
				return
			}
		}
	}
}

// each maps a sequence of values to a sequence of nodes.
func each[T any](values iter.Seq[T], node func(T) Node) iter.Seq[Node] {
	return func(yield func(Node) bool) {
		for v := range values {
			if !yield(node(v)) {
				return
			}
		}
	}
}

// Tree returns the state as a tree, similar to the tree in Apache Kafka's metadata shell.
func (s *State) Tree() Node { return s.treeOf(s.Image.TopicsByName("")) }

// treeOf returns the tree with only the given topics in /topics.
func (s *State) treeOf(topics iter.Seq[*image.Topic]) Node {
	im := s.Image
	return Node{Name: "/", children: nodes(
		directory("brokers", each(im.Brokers(), func(b *image.Broker) Node { return leaf(fmt.Sprint(b.ID), brokerJSON(b)) })),
		directory("controllers", each(im.Controllers(), func(c *image.Controller) Node { return leaf(fmt.Sprint(c.ID), controllerJSON(c)) })),
		directory("quorum", nodes(s.quorum()...)),
		directory("features", features(im)),
		directory("topics", each(topics, topicNode)),
		directory("configs", configTypes(im)),
		directory("quotas", each(im.ClientQuotas(), quotaNode)),
		directory("acls", each(im.ACLs(), func(a *image.ACL) Node { return leaf(a.ID.String(), aclJSON(a)) })),
		directory("scram", each(im.ScramCredentials(), scramNode)),
		directory("delegation-tokens", each(im.DelegationTokens(), tokenNode)),
		directory("producer-ids", nodes(producerIDs(im)...)),
		directory("position", nodes(position(im)...)),
	)}
}

func (s *State) quorum() []Node {
	out := []Node{leaf("kraft.version", s.KRaftVersion)}
	if s.Voters == nil {
		return out
	}
	voters := s.Voters.Voters
	return append(out, directory("voters", func(yield func(Node) bool) {
		for _, v := range voters {
			if !yield(leaf(fmt.Sprint(v.VoterID), voterJSON(v))) {
				return
			}
		}
	}))
}

func voterJSON(v record.QuorumVoter) any {
	type endpoint struct {
		Name string `json:"name"`
		Host string `json:"host"`
		Port uint16 `json:"port"`
	}
	endpoints := []endpoint{}
	for _, e := range v.Endpoints {
		endpoints = append(endpoints, endpoint{e.Name, e.Host, e.Port})
	}
	return struct {
		Directory string     `json:"directoryId"`
		Endpoints []endpoint `json:"endpoints"`
	}{v.VoterDirectoryID.String(), endpoints}
}

func position(im *image.Image) []Node {
	at := im.At()
	return []Node{leaf("offset", at.Offset), leaf("epoch", at.Epoch), leaf("timestamp", at.TimestampMs)}
}

func producerIDs(im *image.Image) []Node {
	p := im.ProducerIDs()
	return []Node{leaf("nextProducerId", p.Next), leaf("lastBlockBrokerId", p.BrokerID), leaf("lastBlockBrokerEpoch", p.BrokerEpoch)}
}
