package offsets

// TimestampOf returns the Unix milliseconds of a position that is a timestamp. It is not a method, because the methods of Position are public API.
func TimestampOf(at Position) (ms int64, ok bool) { return at.n, at.from == fromTime }

// OffsetIn returns the offset of a position in a partition with the given start and end offsets. If the position is a timestamp, timed is the offset
// that ListOffsets returned for it.
func OffsetIn(at Position, start, end, timed int64) int64 { return at.offset(start, end, timed) }
