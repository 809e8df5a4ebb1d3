package producerid

import (
	"errors"
	"fmt"
	"hash/crc32"
	iofs "io/fs"

	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
)

// errCorrupt is wrapped by every error about the content of the file.
var errCorrupt = errors.New("corrupt file")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// reserve is a block of IDs on disk. An ID is handed out only after its removal from the file is durable.
type reserve struct {
	dir   sidecar.Dir
	block Block
	// filled is true if the reserve needs no new block. Either this process obtained the block and has not used it, or writing the block failed and
	// would probably fail again.
	filled bool
}

func (r *reserve) path() string { return r.dir.At(sidecar.ProducerIDs.Name) }

// load reads the reserve that an earlier process left. A missing file is an empty reserve.
func (r *reserve) load() error {
	data, err := r.dir.Read(sidecar.ProducerIDs)
	if errors.Is(err, iofs.ErrNotExist) {
		return nil
	}
	if err == nil {
		r.block, err = parse(data)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", r.path(), err)
	}
	return nil
}

// renew replaces the remaining IDs with a new block.
func (r *reserve) renew(b Block) error {
	r.filled = true
	return r.write(b)
}

// take removes one ID from the reserve, if there is one. Each ID costs an fsync, which is acceptable for a new producer during a controller outage
// and means that a restart wastes no IDs.
func (r *reserve) take() (id kafka.ProducerID, ok bool, err error) {
	if r.block.First == r.block.End {
		return 0, false, nil
	}
	id, r.filled = r.block.First, false
	err = r.write(Block{id + 1, r.block.End})
	return id, err == nil, err
}

// write stores b in the file, durably if it returns nil. After an error the file's content is unknown, so the reserve hands out no more IDs.
func (r *reserve) write(b Block) error {
	r.block = Block{}
	if err := r.dir.Replace(sidecar.ProducerIDs, content(b)); err != nil {
		return fmt.Errorf("write %s: %w", r.path(), err)
	}
	r.block = b
	return nil
}

// content returns the file content for a block: KEY=VALUE lines in a fixed order, followed by their checksum.
func content(b Block) []byte {
	text := fmt.Appendf(nil, "version=1\nfirst=%d\nend=%d\n", b.First, b.End)
	return fmt.Appendf(text, "crc=%08x\n", crc32.Checksum(text, castagnoli))
}

// parse accepts exactly the output of content. Any error wraps errCorrupt.
func parse(data []byte) (Block, error) {
	var b Block
	if n, err := fmt.Sscanf(string(data), "version=1\nfirst=%d\nend=%d\n", &b.First, &b.End); err != nil {
		return Block{}, fmt.Errorf("%w: after %d numbers: %w", errCorrupt, n, err)
	}
	if b.First < 0 || b.End < b.First || string(content(b)) != string(data) {
		return Block{}, fmt.Errorf("%w: invalid checksum or ID range", errCorrupt)
	}
	return b, nil
}
