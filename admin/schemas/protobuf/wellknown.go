package protobuf

// wellKnownTypes defines the types that registries treat as built in: those that ship with every compiler, and Confluent's Decimal.
const wellKnownTypes = `
syntax = "proto3";
message google { message protobuf {
	message Any { string type_url = 1; bytes value = 2; }
	message Duration { int64 seconds = 1; int32 nanos = 2; }
	message Timestamp { int64 seconds = 1; int32 nanos = 2; }
	message Empty {}
	message FieldMask { repeated string paths = 1; }
	message DoubleValue { double value = 1; }
	message FloatValue { float value = 1; }
	message Int64Value { int64 value = 1; }
	message UInt64Value { uint64 value = 1; }
	message Int32Value { int32 value = 1; }
	message UInt32Value { uint32 value = 1; }
	message BoolValue { bool value = 1; }
	message StringValue { string value = 1; }
	message BytesValue { bytes value = 1; }
	enum NullValue { NULL_VALUE = 0; }
	message Struct { map<string, Value> fields = 1; }
	message ListValue { repeated Value values = 1; }
	message Value { oneof kind {
		NullValue null_value = 1; double number_value = 2; string string_value = 3; bool bool_value = 4;
		Struct struct_value = 5; ListValue list_value = 6;
	} }
}
message type {
	enum DayOfWeek { DAY_OF_WEEK_UNSPECIFIED = 0; MONDAY = 1; TUESDAY = 2; WEDNESDAY = 3; THURSDAY = 4; FRIDAY = 5; SATURDAY = 6; SUNDAY = 7; }
	message Date { int32 year = 1; int32 month = 2; int32 day = 3; }
	message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }
	message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }
	message Decimal { string value = 1; }
	message LatLng { double latitude = 1; double longitude = 2; }
	message Interval { protobuf.Timestamp start_time = 1; protobuf.Timestamp end_time = 2; }
} }
message confluent { message type { message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; } } }
`

const (
	timestampName = "google.protobuf.Timestamp"
	durationName  = "google.protobuf.Duration"
	valueName     = "google.protobuf.Value"
	nullName      = "google.protobuf.NullValue"
	fieldMaskName = "google.protobuf.FieldMask"
)

// wrapperTypes lists the messages whose JSON form is the value of their only field.
var wrapperTypes = map[string]bool{
	"google.protobuf.DoubleValue": true, "google.protobuf.FloatValue": true, "google.protobuf.Int64Value": true,
	"google.protobuf.UInt64Value": true, "google.protobuf.Int32Value": true, "google.protobuf.UInt32Value": true,
	"google.protobuf.BoolValue": true, "google.protobuf.StringValue": true, "google.protobuf.BytesValue": true,
	"google.protobuf.Struct": true, "google.protobuf.ListValue": true,
}
