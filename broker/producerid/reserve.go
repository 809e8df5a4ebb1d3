package producerid

import (
	"errors"

	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
)

// reserve is a block of IDs on disk. An ID is handed out only after its removal from the block is durable.
type reserve struct {
	// values has the block in its first element.
	values []sidecar.Value
	block  Block
	// filled is true if the reserve needs no new block. Either this process obtained the block and has not used it, or writing the block failed and
	// would probably fail again.
	filled bool
}

// load reads the reserve that an earlier process left.
func (r *reserve) load() error {
	if len(r.values) == 0 {
		return nil
	}
	return r.values[0].Load(&r.block)
}

// renew replaces the remaining IDs with a new block. It also empties the blocks of the other directories, which may be old copies and come first later.
func (r *reserve) renew(b Block) error {
	r.filled = true
	err := r.write(b)
	for i, v := range r.values {
		var stale Block
		if i > 0 && (v.Load(&stale) != nil || stale != Block{}) {
			err = errors.Join(err, v.Store(Block{}))
		}
	}
	return err
}

// take removes one ID from the reserve, if there is one. Each ID costs a write of the journal, which is acceptable for a new producer during a controller
// outage and means that a restart wastes no IDs.
func (r *reserve) take() (id kafka.ProducerID, ok bool, err error) {
	if r.block.First >= r.block.End {
		return 0, false, nil
	}
	id, r.filled = r.block.First, false
	err = r.write(Block{id + 1, r.block.End})
	return id, err == nil, err
}

// write stores b, durably if it returns nil. After an error the stored block is unknown, so the reserve hands out no more IDs.
func (r *reserve) write(b Block) error {
	r.block = Block{}
	if len(r.values) == 0 {
		return errors.New("no log directory is online")
	}
	if err := r.values[0].Store(b); err != nil {
		return err
	}
	r.block = b
	return nil
}
