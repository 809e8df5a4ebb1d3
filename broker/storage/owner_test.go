package storage

import "kvorum/internal/kafka"

// testOwner is Standalone, except for the functions that are set.
type testOwner struct {
	Standalone
	lost       func(Loss)
	lower      func(kafka.Offset) error
	syncParent func() error
	confirms   func() bool
}

// ownerOf gives the options their own copy of their testOwner, and returns that copy.
func ownerOf(o *Options) *testOwner {
	owner := new(testOwner)
	if old, ok := o.Owner.(*testOwner); ok {
		*owner = *old
	}
	o.Owner = owner
	return owner
}

func (o *testOwner) Lost(loss Loss) {
	if o.lost != nil {
		o.lost(loss)
	}
}

func (o *testOwner) LowerRecoveryPoint(to kafka.Offset) error {
	if o.lower == nil {
		return nil
	}
	return o.lower(to)
}

func (o *testOwner) SyncParent() error {
	if o.syncParent == nil {
		return nil
	}
	return o.syncParent()
}

func (o *testOwner) ConfirmsUntiered() bool { return o.confirms == nil || o.confirms() }
