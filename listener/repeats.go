package listener

import (
	"hash/maphash"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

const (
	// fewElements is the number of array elements up to which repetitions in a request or in its response are harmless.
	fewElements = 16
	// maxRepeats is how often a query can name the same resource. It is more than 1, because some APIs report duplicates as errors.
	maxRepeats = 3
)

// callWithoutRepeats calls a handler, and keeps repetitions among the request's elements from multiplying the size of the response.
func (c *conn) callWithoutRepeats(x *exchange, r *Request, handler Handler, elements int) (Response, error) {
	if elements <= fewElements {
		return c.call(x, r, handler)
	}
	if r.API.IsQuery() {
		dropRepeats(r.Body)
	}
	resp, err := c.call(x, r, handler)
	if resp.body != nil {
		protocol.DropRepeatedMessages(resp.body)
	}
	return resp, err
}

// dropRepeats removes the elements of a query that name a resource more than maxRepeats times. A name takes a few bytes, but its description can take
// megabytes. The response still describes every resource. Each requested config counts as a resource, because its value can be large too.
func dropRepeats(query kmsg.Request) {
	r := repeats{seed: maphash.MakeSeed(), counts: map[uint64]uint8{}}
	r.filterArrays(reflect.ValueOf(query).Elem(), 0)
}

// repeats counts resources by a hash of their path, such as group, topic and partition. The seed is random, so a client cannot cause collisions.
type repeats struct {
	seed   maphash.Seed
	counts map[uint64]uint8
}

// filterArrays filters the arrays of a struct, and returns their total length before and after.
func (r *repeats) filterArrays(v reflect.Value, path uint64) (before, after int) {
	for i := range v.NumField() {
		array := v.Field(i)
		if array.Kind() != reflect.Slice || array.Type().Elem().Kind() == reflect.Uint8 {
			continue
		}
		n := 0
		for j := range array.Len() {
			if r.retains(array.Index(j), path+uint64(i)) {
				array.Index(n).Set(array.Index(j))
				n++
			}
		}
		before, after = before+array.Len(), after+n
		array.SetLen(n)
	}
	return before, after
}

// retains reports whether an element stays in its array. A topic can be listed any number of times with different partitions.
func (r *repeats) retains(element reflect.Value, path uint64) bool {
	if group, ok := reflect.TypeAssert[*kmsg.OffsetFetchRequestGroup](element.Addr()); ok {
		path = extend(r.seed, path, group.Group) // The member's fields do not select a resource.
	} else {
		path = r.hash(element, path)
	}
	if element.Kind() == reflect.Struct {
		if before, after := r.filterArrays(element, path); before > 0 {
			return after > 0
		}
	}
	if r.counts[path] == maxRepeats {
		return false
	}
	r.counts[path]++
	return true
}

// hash extends path with the names, numbers and IDs in v, except for those in arrays.
func (r *repeats) hash(v reflect.Value, path uint64) uint64 {
	switch v = reflect.Indirect(v); {
	case v.CanInt():
		return extend(r.seed, path, v.Int())
	case v.Kind() == reflect.String:
		return extend(r.seed, path, v.String())
	case v.Kind() == reflect.Array:
		return extend(r.seed, path, [16]byte(v.Bytes()))
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			path = r.hash(v.Field(i), path)
		}
	}
	return path
}

func extend[T comparable](seed maphash.Seed, path uint64, value T) uint64 {
	return maphash.Comparable(seed, [2]uint64{path, maphash.Comparable(seed, value)})
}
