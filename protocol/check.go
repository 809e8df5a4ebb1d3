package protocol

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// The memory that kmsg allocates for decoded values, in bytes. TestCostBoundsDecoding verifies that these are upper bounds.
const (
	costString   = 16  // minimum allocation of a string, plus size class rounding
	costPointer  = 16  // a nullable string is a pointer to a string header
	costArray    = 64  // size class rounding of an array
	costTags     = 512 // the map that holds one struct's unknown tags
	costTag      = 160 // each entry of that map, including map growth
	maxStringLen = math.MaxInt16
)

// ordinaryName is the length up to which a name is not charged again for each element that it applies to. It fits every valid topic name.
const ordinaryName = 255

// The limits that Apache Kafka's nodes and clients enforce since 4.4 (MessageUtil) on requests, responses and records. Real workloads stay far below
// them.
const (
	// MaxElements is the maximum number of elements in an array.
	MaxElements = 1_000_000
	maxTags     = 10_000 // per struct
)

var (
	errShort    = errors.New("unexpected end of data")
	errMarker   = errors.New("invalid nullable struct marker, expected -1 or 1")
	errNull     = errors.New("null value in a non-nullable field")
	errVarint   = errors.New("malformed varint")
	errCount    = errors.New("element count exceeds the remaining bytes")
	errLongText = errors.New("string longer than 32767 bytes")
	errLongList = fmt.Errorf("array has more than %d elements", MaxElements)
	errManyTags = fmt.Errorf("more than %d tagged fields", maxTags)
)

// checker validates a body against its shape. It does not allocate, and it reads each byte at most once per level of tagged fields (there are two),
// so it runs in linear time.
type checker struct {
	src        []byte
	at         int
	cost       int
	elements   int // array elements that can name a resource, which excludes numbers of one or two bytes
	longNames  int // bytes beyond ordinaryName in the strings of the enclosing structs
	repeated   int // sum of longNames over all elements
	structSize int // size of the request's largest Go struct that an array can hold
}

// check validates body and returns an upper bound on the bytes that kmsg will allocate to decode it. Like Apache Kafka, it ignores bytes after the
// last field.
func check(s shape, structSize int, body []byte) (cost int, err error) {
	c, err := scan(s, structSize, body)
	return c.cost, err
}

// scan is like check, but returns all counts.
func scan(s shape, structSize int, body []byte) (checker, error) {
	c := checker{src: body, structSize: structSize, cost: costArray}
	if err := c.walk(s); err != nil {
		return checker{}, fmt.Errorf("byte %d of the body: %w", c.at, err)
	}
	return c, nil
}

func (c *checker) walk(s shape) error {
	outer := c.longNames
	for i := range s {
		if err := c.field(&s[i]); err != nil {
			return err
		}
	}
	c.longNames = outer
	return nil
}

func (c *checker) field(f *field) error {
	switch f.kind {
	case 's', 'c':
		return c.text(f)
	case 'b', 'd':
		n, err := c.length(f, f.kind == 'b')
		if err != nil || n < 0 {
			return err
		}
		return c.skip(n) // kmsg aliases byte fields instead of copying them
	case '[', '<':
		return c.array(f)
	case '(':
		if err := c.need(1); err != nil {
			return err
		}
		marker := int8(c.src[c.at])
		c.at++
		switch {
		case marker == -1:
			return nil
		case marker < 0: // Apache Kafka reads this as null and kmsg as a struct; no client writes it
			return errMarker
		}
		c.cost += c.structSize + costArray
		return c.walk(f.inner)
	case 'T':
		return c.tagged(f)
	default:
		return c.skip(f.min)
	}
}

// text validates a string. Kafka limits both regular and compact strings to 32767 bytes.
func (c *checker) text(f *field) (err error) {
	n := 0
	if f.kind == 's' {
		if err := c.need(2); err != nil {
			return err
		}
		n = int(int16(binary.BigEndian.Uint16(c.src[c.at:])))
		c.at += 2
	} else if n, err = c.compactLength(); err != nil {
		return err
	}
	switch {
	case n < 0 && !f.nullable:
		return errNull
	case n < 0:
		return nil
	case n > maxStringLen:
		return errLongText
	}
	c.longNames += max(0, n-ordinaryName)
	c.cost += n + n/4 + costString
	if f.nullable {
		c.cost += costPointer
	}
	return c.skip(n)
}

// array validates an array. The remaining bytes must be enough for the element count, so that the decoder never allocates for elements that do not
// exist.
func (c *checker) array(f *field) error {
	n, err := c.length(f, f.kind == '[')
	if err != nil || n < 0 {
		return err
	}
	switch {
	case n > (len(c.src)-c.at)/f.inner.minBytes():
		return errCount
	case n > MaxElements:
		return errLongList
	}
	elem := c.elementSize(f.inner)
	c.cost += n*elem + n*elem/4 + costArray
	if elem >= 4 {
		c.elements += n
		c.repeated += n * c.longNames
	}
	if fixed := f.inner.fixedBytes(); fixed > 0 {
		return c.skip(n * fixed)
	}
	for range n {
		if err := c.walk(f.inner); err != nil {
			return err
		}
	}
	return nil
}

// elementSize returns the Go size of an array element: the size of the scalar, or of the largest struct.
func (c *checker) elementSize(s shape) int {
	if len(s) != 1 {
		return c.structSize
	}
	switch s[0].kind {
	case '1', '2', '4', '8':
		return s[0].min
	case 'u', 'c':
		return 16
	}
	return max(24, c.structSize) // in non-flexible versions, a single field may also be a struct
}

// tagged validates the tagged fields. Each takes at least two bytes, so the remaining bytes limit the count.
func (c *checker) tagged(f *field) error {
	n, err := c.uvarint()
	if err != nil {
		return err
	}
	switch {
	case int64(n) > int64(len(c.src)-c.at)/2:
		return errCount
	case n > maxTags:
		return errManyTags
	}
	unknown := false
	for range n {
		tag, err := c.uvarint()
		if err != nil {
			return err
		}
		size, err := c.uvarint()
		if err != nil {
			return err
		}
		if int64(size) > int64(len(c.src)-c.at) {
			return errShort
		}
		end := c.at + int(size)
		if int64(tag) < int64(len(f.tags)) {
			if err := c.sub(f.tags[tag], end); err != nil {
				return err
			}
		} else {
			if !unknown {
				c.cost += costTags
			}
			unknown = true
			c.cost += costTag
		}
		c.at = end
	}
	return nil
}

// sub validates a known tagged field, which must not extend past its declared size.
func (c *checker) sub(s shape, end int) error {
	whole := c.src
	c.src = c.src[:end]
	err := c.walk(s)
	c.src = whole
	return err
}

// length reads the length of an array or a bytes field. It returns -1 for null.
func (c *checker) length(f *field, wide bool) (n int, err error) {
	if wide {
		if err := c.need(4); err != nil {
			return 0, err
		}
		n = int(int32(binary.BigEndian.Uint32(c.src[c.at:])))
		c.at += 4
	} else if n, err = c.compactLength(); err != nil {
		return 0, err
	}
	if n >= 0 {
		return n, nil
	}
	if !f.nullable {
		return 0, errNull
	}
	return -1, nil
}

func (c *checker) compactLength() (int, error) {
	u, err := c.uvarint()
	return int(u) - 1, err
}

// uvarint reads an unsigned varint of at most 32 bits in at most 5 bytes.
func (c *checker) uvarint() (uint32, error) {
	var u uint64
	for i := 0; i < 5; i++ {
		if c.at+i >= len(c.src) {
			return 0, errShort
		}
		b := c.src[c.at+i]
		u |= uint64(b&0x7f) << (7 * i)
		if b < 0x80 {
			c.at += i + 1
			if u > math.MaxUint32 {
				return 0, errVarint
			}
			return uint32(u), nil
		}
	}
	return 0, errVarint
}

func (c *checker) need(n int) error {
	if n > len(c.src)-c.at {
		return errShort
	}
	return nil
}

func (c *checker) skip(n int) error {
	if err := c.need(n); err != nil {
		return err
	}
	c.at += n
	return nil
}
