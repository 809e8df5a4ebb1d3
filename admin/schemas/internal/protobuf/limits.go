package protobuf

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// maxNested limits the nesting of definitions and option values. The parser needs kilobytes of memory for each level.
	maxNested = 50
	// maxTokens limits the definitions in a source file, because the syntax tree needs up to several hundred bytes for each token.
	// maxTotalBytes limits the size of a file together with its imports.
	maxTokens, maxTotalBytes = 1 << 20, 16 << 20
	// maxNameBytes limits the full name of a type. The descriptor of each field has a copy of it.
	maxNameBytes = 1024
	// maxDepth limits the nesting of messages, as in Google's libraries.
	maxDepth = 100
	// maxMemory limits the memory for decoding one record. It is estimated from the approximate sizes of a message and a value in dynamicpb.
	maxMemory, messageBytes, valueBytes = 512 << 20, 400, 32
)

var (
	errDeep   = fmt.Errorf("messages are nested more than %d levels deep", maxDepth)
	errMemory = fmt.Errorf("decoding the record would need more than %d MiB of memory", maxMemory>>20)
)

// qualify returns the full name of a type.
func qualify(scope protoreflect.FullName, name string) (protoreflect.FullName, error) {
	full := scope.Append(protoreflect.Name(name))
	if len(full) > maxNameBytes || strings.Count(string(full), ".") > maxNested {
		return "", fmt.Errorf("the type name %.40q exceeds the limit of %d bytes or %d levels", full, maxNameBytes, maxNested)
	}
	if !full.IsValid() || !protoreflect.Name(name).IsValid() {
		return "", fmt.Errorf("invalid type name %.40q", full)
	}
	return full, nil
}

// reserve checks the depth of an encoded message and accounts for the memory that dynamicpb will allocate, which can be 100 times its size.
func (d *decoder) reserve(m protoreflect.MessageDescriptor, data []byte, depth int) error {
	if depth <= 0 {
		return errDeep
	}
	for d.memory += messageBytes; d.memory <= maxMemory; {
		if len(data) == 0 {
			return nil
		}
		number, kind, n := protowire.ConsumeField(data)
		if n < 0 {
			return libraryError(protowire.ParseError(n))
		}
		_, _, tag := protowire.ConsumeTag(data)
		value := data[tag:n]
		data = data[n:]
		var err error
		switch f := m.Fields().ByNumber(number); {
		case f == nil:
		case f.Kind() == protoreflect.MessageKind && kind == protowire.BytesType:
			value, _ = protowire.ConsumeBytes(value)
			err = d.reserve(f.Message(), value, depth-1)
		case f.Kind() == protoreflect.GroupKind && kind == protowire.StartGroupType:
			value, _ = protowire.ConsumeGroup(number, value)
			err = d.reserve(f.Message(), value, depth-1)
		case f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.BytesKind || kind != protowire.BytesType:
			d.memory += valueBytes + int64(len(value))
		default: // Each byte of a packed list can be a value.
			d.memory += valueBytes * int64(len(value))
		}
		if err != nil {
			return err
		}
	}
	return errMemory
}
