package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// Fields go by name, so their numbers and types are Milvus' alone.
type order struct {
	Type   protoreflect.FullName
	Fields json.RawMessage
	Seed   int64
}

// Some of Milvus' messages contain themselves.
const depth = 4

// Begins each line of an answer, since Milvus logs to the same place.
const mark = "= "

type dice struct{ *rand.Rand }

// Draws every field that is not named, so that a reader of the wrong field gets a wrong value.
func (d dice) fill(message protoreflect.Message, named map[string]any, depth int) {
	fields := message.Descriptor().Fields()
	for i := 0; i < fields.Len() && depth > 0; i++ {
		field := fields.Get(i)
		given, isNamed := named[string(field.Name())]
		inner, isObject := given.(map[string]any)
		switch {
		case isObject && !field.IsMap():
			d.fill(message.Mutable(field).Message(), inner, depth-1)
		case isNamed || field.IsMap() || field.ContainingOneof() != nil:
		case field.IsList():
			list := message.Mutable(field).List()
			for range d.Intn(3) {
				list.Append(d.draw(field, list.NewElement(), depth))
			}
		default:
			message.Set(field, d.draw(field, message.NewField(field), depth))
		}
	}
}

func (d dice) draw(field protoreflect.FieldDescriptor, empty protoreflect.Value, depth int) protoreflect.Value {
	drawn := empty.Interface()
	switch value := drawn.(type) {
	case protoreflect.Message:
		d.fill(value, nil, depth-1)
	case protoreflect.EnumNumber:
		names := field.Enum().Values()
		drawn = names.Get(d.Intn(names.Len())).Number()
	case bool:
		drawn = d.Intn(2) == 0
	case int32:
		drawn = int32(d.Uint32())
	case int64:
		drawn = int64(d.Uint64())
	case uint32:
		drawn = d.Uint32()
	case uint64:
		drawn = d.Uint64()
	case float32:
		drawn = d.Float32()
	case float64:
		drawn = d.Float64()
	case string:
		drawn = fmt.Sprint("drawn", d.Int())
	case []byte:
		drawn = []byte{0xff, byte(d.Int())}
	}
	return protoreflect.ValueOf(drawn)
}

func (o order) value() ([]byte, error) {
	kind, err := protoregistry.GlobalTypes.FindMessageByName(o.Type)
	if err != nil {
		return nil, err
	}
	message := kind.New()
	if err = protojson.Unmarshal(o.Fields, message.Interface()); err != nil {
		return nil, err
	}
	var named map[string]any
	if err = json.Unmarshal(o.Fields, &named); err != nil {
		return nil, err
	}
	dice{rand.New(rand.NewSource(o.Seed))}.fill(message, named, depth)
	return proto.Marshal(message.Interface())
}

func enum(name string, out io.Writer) error {
	kind, err := protoregistry.GlobalTypes.FindEnumByName(protoreflect.FullName(name))
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	values := kind.Descriptor().Values()
	for i := range values.Len() {
		fmt.Fprintf(out, mark+"%s %d\n", values.Get(i).Name(), values.Get(i).Number())
	}
	return nil
}

// A line of hexadecimal digits for each order.
func encode(in io.Reader, out io.Writer) error {
	for orders := json.NewDecoder(in); orders.More(); {
		var next order
		if err := orders.Decode(&next); err != nil {
			return err
		}
		value, err := next.value()
		if err != nil {
			return fmt.Errorf("%s: %w", next.Type, err)
		}
		fmt.Fprintf(out, mark+"%x\n", value)
	}
	return nil
}
