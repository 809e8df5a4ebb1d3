// Package browse is the engine of the console's record browser. It pages through a topic, searches it and follows its end, through ranges.Reader.
//
// A page and a search are the same operation, a scan. A scan starts at a cursor, which holds one offset per partition, and moves toward older or newer
// records until it has a page of matches. It returns the cursors on both sides of the offsets that it covered, and every match between them. Paging
// therefore neither skips nor repeats a record, whatever the timestamps are.
//
// A scan merges the partitions by timestamp and keeps each partition in offset order. The order of a page does not depend on how brokers split their responses.
package browse
