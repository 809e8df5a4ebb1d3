package declared

// State is what a cluster has, as far as a plan asks for it (Desired.Needs).
type State struct {
	Topics map[string]TopicState
	// TopicDefaults are the values of RetentionConfigs for a topic that does not override them. A missing key is unknown.
	TopicDefaults map[string]string
	Users         map[string][]Credential
	ACLs          []ACL
	// NoAuthorizer: the cluster has no access control list.
	NoAuthorizer bool
	Quotas       map[QuotaEntity]map[string]float64
	// Asker are the names by which the cluster may know who asks. A plan does not prune that user, who could not log in any
	// more to mend it.
	Asker []string
}

// TopicState is a topic as it is.
type TopicState struct {
	Internal bool
	// Replicas are the brokers of each partition, the preferred leader first.
	Replicas [][]int32
	// Configs are those that were set for the topic.
	Configs map[string]string
}

// Credential is how a user can log in.
type Credential struct {
	Mechanism  string
	Iterations int
}

// Needs are the parts of a cluster's state that a plan asks for.
type Needs struct {
	Topics, Users, ACLs, Quotas bool
	// Topic reports whether one is needed; nil needs all. Of the others who asks may see less.
	Topic func(name string) bool
}

// Needs says which parts there have to be.
func (d *Desired) Needs() Needs {
	owns := len(d.Owns.Users) > 0
	named := map[string]bool{}
	for _, t := range d.Topics {
		named[t.Name] = true
	}
	return Needs{
		Topics: len(d.Topics)+len(d.Owns.Topics) > 0, Users: len(d.Users) > 0 || owns, ACLs: len(d.ACLs) > 0 || owns, Quotas: len(d.Quotas) > 0 || owns,
		Topic: func(name string) bool { return named[name] || ownedTopic(d.Owns.Topics, name) },
	}
}
