package formats

import (
	"errors"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// The messages of receipts and system records are not part of the gRPC API, and must have exactly one encoding (4.1). A generated
// decoder would accept many, so they are read field by field.

// fieldType describes one field of a message.
type fieldType int

const (
	numberField fieldType = iota
	bytesField
	repeatedField
	// ignoredField is skipped like an unknown field.
	ignoredField
)

type field struct {
	number uint64
	bytes  []byte
	list   [][]byte
}

var errEncoding = errors.New("a message is malformed, has unknown fields, or is not in its canonical encoding")

// decodeCanonical decodes a message whose fields 1, 2 and so on have these types. Index 0 of the result is unused.
func decodeCanonical(message []byte, types ...fieldType) ([]field, error) {
	fields, err := decode(message, types...)
	if err != nil || !slices.Equal(encode(fields[1:]...), message) {
		return nil, errEncoding
	}
	return fields, nil
}

// decode is like decodeCanonical, but accepts any encoding and skips unknown fields.
func decode(message []byte, types ...fieldType) ([]field, error) {
	fields := make([]field, len(types)+1)
	for len(message) > 0 {
		number, wireType, size := protowire.ConsumeField(message)
		if size < 0 {
			return nil, errEncoding
		}
		_, _, tagSize := protowire.ConsumeTag(message)
		value := message[tagSize:size]
		message = message[size:]
		if int(number) > len(types) || types[number-1] == ignoredField {
			continue
		}
		switch f, want := &fields[number], types[number-1]; {
		case want == numberField && wireType == protowire.VarintType:
			f.number, _ = protowire.ConsumeVarint(value)
		case want == bytesField && wireType == protowire.BytesType:
			f.bytes, _ = protowire.ConsumeBytes(value)
		case want == repeatedField && wireType == protowire.BytesType:
			item, _ := protowire.ConsumeBytes(value)
			f.list = append(f.list, item)
		default:
			return nil, errEncoding
		}
	}
	return fields, nil
}

// encode returns the canonical encoding of a message with the fields 1, 2 and so on.
func encode(fields ...field) []byte {
	var message []byte
	for i, f := range fields {
		number := protowire.Number(i + 1)
		if f.number != 0 {
			message = protowire.AppendVarint(protowire.AppendTag(message, number, protowire.VarintType), f.number)
		}
		if len(f.bytes) != 0 {
			f.list = [][]byte{f.bytes}
		}
		for _, item := range f.list {
			message = protowire.AppendBytes(protowire.AppendTag(message, number, protowire.BytesType), item)
		}
	}
	return message
}
