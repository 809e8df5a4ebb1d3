package kind

import "kvorum/protocol/rebalancelog"

// Member holds the member fields that all non-classic group types share.
type Member struct {
	ID              string
	Epoch, Previous int32
	Instance, Rack  *string // group.instance.id and client.rack; nil if not set

	ClientID, ClientHost string
}

// SetEpoch sets the member epoch and saves the previous epoch.
func (m *Member) SetEpoch(epoch int32) { m.Previous, m.Epoch = m.Epoch, epoch }

// Cause returns a rebalance cause that refers to the member.
func (m *Member) Cause(why rebalancelog.Why, detail string) rebalancelog.Cause {
	return rebalancelog.Cause{Why: why, Member: m.ID, Instance: Text(m.Instance), ClientID: m.ClientID, Host: m.ClientHost, Detail: detail}
}

// IndexInstance adds the member to an index of instance IDs, or removes it. It does not remove an entry that another member has since taken over.
func (m *Member) IndexInstance(static Tree[string], has bool) {
	if m.Instance == nil {
		return
	}
	if id, _ := static.Get(*m.Instance); has {
		static.Set(*m.Instance, m.ID)
	} else if id == m.ID {
		static.Delete(*m.Instance)
	}
}
