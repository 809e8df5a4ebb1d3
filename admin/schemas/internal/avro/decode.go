package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/schemas/internal/jsontext"
)

const (
	// maxDepth limits the nesting of values. A record that contains itself as a field would otherwise recurse forever without consuming any bytes.
	maxDepth = 500
	// maxScale and maxFixed are far above the values in real schemas.
	maxScale = 10_000
	maxFixed = 1 << 30
)

var (
	errShort = errors.New("unexpected end of data")
	errDeep  = fmt.Errorf("values are nested more than %d levels deep", maxDepth)
)

// JSON decodes a record key or value to JSON. Union values have no type name, decimals are numbers, and dates and times use ISO 8601. Bytes become a
// string with one character from U+0000 to U+00FF per byte.
func (s *Schema) JSON(data []byte) ([]byte, error) {
	d := &decoder{data: data}
	if s.kind == kindBytes { // See Encode.
		d.bytes(data, s)
		return d.Text, nil
	}
	if err := d.value(s, maxDepth); err != nil {
		return nil, err
	}
	if len(d.data) > 0 {
		return nil, fmt.Errorf("%d trailing bytes after the value", len(d.data))
	}
	return d.Text, nil
}

type decoder struct {
	jsontext.Text
	data []byte // remaining input
}

func (d *decoder) value(s *Schema, depth int) error {
	if err := d.Check(); err != nil {
		return err
	}
	if depth == 0 {
		return errDeep
	}
	switch s.kind {
	case kindNull:
		d.Raw("null")
		return nil
	case kindRecord:
		d.Raw("{")
		for _, f := range s.fields {
			d.Name(f.name)
			if err := d.value(f.of, depth-1); err != nil {
				return err
			}
		}
		d.Raw("}")
		return nil
	case kindArray:
		d.Raw("[")
		err := d.blocks(func() error { d.Next(); return d.value(s.of[0], depth-1) })
		d.Raw("]")
		return err
	case kindMap:
		d.Raw("{")
		err := d.blocks(func() error {
			key, err := d.lengthPrefixed()
			if err != nil {
				return err
			}
			d.Name(string(key))
			return d.value(s.of[0], depth-1)
		})
		d.Raw("}")
		return err
	case kindUnion:
		n, err := d.index(len(s.of), "union branch")
		if err != nil {
			return err
		}
		return d.value(s.of[n], depth-1)
	}
	return d.simple(s)
}

// simple reads a non-composite value.
func (d *decoder) simple(s *Schema) error {
	switch s.kind {
	case kindBoolean:
		b, err := d.take(1)
		if err == nil {
			d.Raw(strconv.FormatBool(b[0] != 0))
		}
		return err
	case kindInt, kindLong:
		n, err := d.long()
		d.number(n, s.logical)
		return err
	case kindFloat:
		b, err := d.take(4)
		if err == nil {
			d.Float(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32)
		}
		return err
	case kindDouble:
		b, err := d.take(8)
		if err == nil {
			d.Float(math.Float64frombits(binary.LittleEndian.Uint64(b)), 64)
		}
		return err
	case kindString:
		b, err := d.lengthPrefixed()
		d.String(string(b))
		return err
	case kindEnum:
		n, err := d.index(len(s.symbols), "enum symbol")
		if err == nil {
			d.String(s.symbols[n])
		}
		return err
	case kindFixed:
		b, err := d.take(int64(s.size))
		d.bytes(b, s)
		return err
	}
	b, err := d.lengthPrefixed()
	d.bytes(b, s)
	return err
}

// blocks reads the items of an array or map. Each block of items starts with a count. A negative count is followed by the size of the block in bytes.
func (d *decoder) blocks(item func() error) error {
	for {
		n, err := d.long()
		if err != nil || n == 0 {
			return err
		}
		if n < 0 {
			if _, err := d.long(); err != nil {
				return err
			}
		}
		for ; n != 0; n -= sign(n) {
			if err := item(); err != nil {
				return err
			}
		}
	}
}

func sign(n int64) int64 {
	if n < 0 {
		return -1
	}
	return 1
}

func (d *decoder) take(n int64) ([]byte, error) {
	if n < 0 || n > int64(len(d.data)) {
		return nil, errShort
	}
	taken := d.data[:n]
	d.data = d.data[n:]
	return taken, nil
}

func (d *decoder) long() (int64, error) {
	n, size := binary.Varint(d.data)
	if size <= 0 {
		return 0, errShort
	}
	d.data = d.data[size:]
	return n, nil
}

// lengthPrefixed reads length-prefixed bytes.
func (d *decoder) lengthPrefixed() ([]byte, error) {
	n, err := d.long()
	if err != nil {
		return nil, err
	}
	return d.take(n)
}

// index reads an index and checks that it is in the range [0, of).
func (d *decoder) index(of int, what string) (int, error) {
	n, err := d.long()
	if err == nil && (n < 0 || n >= int64(of)) {
		err = fmt.Errorf("%s %d is out of range", what, n)
	}
	return int(n), err
}

func (d *decoder) number(n int64, logical string) {
	u, timed := units[logical]
	if !timed {
		d.Int(n)
		return
	}
	var at time.Time
	if perSecond := int64(time.Second / u.unit); perSecond > 0 {
		at = time.Unix(n/perSecond, n%perSecond*int64(u.unit)).UTC()
	} else {
		at = time.Unix(0, 0).UTC().AddDate(0, 0, int(n))
	}
	if at.Year() < 0 || at.Year() > 9999 { // ISO 8601 cannot represent this year.
		d.Int(n)
		return
	}
	d.String(at.Format(u.layout))
}

func (d *decoder) bytes(b []byte, s *Schema) {
	if s.logical == "decimal" && len(b) <= maxDecimal {
		d.Raw(decimal(b, s.scale))
		return
	}
	if s.logical == uuid && len(b) == s.size {
		d.String(uuidText(b))
		return
	}
	var text strings.Builder
	for _, c := range b {
		text.WriteRune(rune(c))
	}
	d.String(text.String())
}
