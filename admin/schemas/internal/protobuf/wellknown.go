package protobuf

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/apipb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
	"google.golang.org/protobuf/types/known/sourcecontextpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/typepb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// Registries treat Google's common types and Confluent's types as built in.
const (
	googleTypes = `syntax = "proto3"; package google.type;
	enum DayOfWeek { DAY_OF_WEEK_UNSPECIFIED = 0; MONDAY = 1; TUESDAY = 2; WEDNESDAY = 3; THURSDAY = 4; FRIDAY = 5; SATURDAY = 6; SUNDAY = 7; }
	message Date { int32 year = 1; int32 month = 2; int32 day = 3; }
	message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }
	message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }
	message Decimal { string value = 1; }
	message LatLng { double latitude = 1; double longitude = 2; }
	message Interval { protobuf.Timestamp start_time = 1; protobuf.Timestamp end_time = 2; }
	enum CalendarPeriod { CALENDAR_PERIOD_UNSPECIFIED = 0; DAY = 1; WEEK = 2; FORTNIGHT = 3; MONTH = 4; QUARTER = 5; HALF = 6; YEAR = 7; }
	enum Month {
		MONTH_UNSPECIFIED = 0; JANUARY = 1; FEBRUARY = 2; MARCH = 3; APRIL = 4; MAY = 5; JUNE = 6; JULY = 7; AUGUST = 8; SEPTEMBER = 9;
		OCTOBER = 10; NOVEMBER = 11; DECEMBER = 12;
	}
	message Color { float red = 1; float green = 2; float blue = 3; protobuf.FloatValue alpha = 4; }
	message DateTime {
		int32 year = 1; int32 month = 2; int32 day = 3; int32 hours = 4; int32 minutes = 5; int32 seconds = 6; int32 nanos = 7;
		oneof time_offset { protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; }
	}
	message TimeZone { string id = 1; string version = 2; }
	message Expr { string expression = 1; string title = 2; string description = 3; string location = 4; }
	message Fraction { int64 numerator = 1; int64 denominator = 2; }
	message LocalizedText { string text = 1; string language_code = 2; }
	message PhoneNumber {
		message ShortCode { string region_code = 1; string number = 2; }
		oneof kind { string e164_number = 1; ShortCode short_code = 2; }
		string extension = 3;
	}
	message PostalAddress {
		int32 revision = 1; string region_code = 2; string language_code = 3; string postal_code = 4; string sorting_code = 5;
		string administrative_area = 6; string locality = 7; string sublocality = 8; repeated string address_lines = 9;
		repeated string recipients = 10; string organization = 11;
	}
	message Quaternion { double x = 1; double y = 2; double z = 3; double w = 4; }`
	confluentMeta = `syntax = "proto3"; package confluent;
	message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; repeated Rule rules = 4; }
	message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }`
	confluentTypes = `syntax = "proto3"; package confluent.type;
	message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }
	message Variant { bytes metadata = 1; bytes value = 2; }`
)

// addWellKnownTypes adds the package google.protobuf. It replaces definitions in the schema, because the special JSON forms depend on the fields.
func (l *linker) addWellKnownTypes() error {
	err := l.addCompiled(anypb.File_google_protobuf_any_proto, durationpb.File_google_protobuf_duration_proto, emptypb.File_google_protobuf_empty_proto,
		fieldmaskpb.File_google_protobuf_field_mask_proto, structpb.File_google_protobuf_struct_proto,
		timestamppb.File_google_protobuf_timestamp_proto, wrapperspb.File_google_protobuf_wrappers_proto)
	undefined := func(name protoreflect.FullName) bool { return l.schema.byName[name] == nil && l.enums[name] == nil }
	if err != nil || !slices.ContainsFunc(l.googleNames, undefined) {
		return err
	}
	// The types that describe Protobuf itself are large and rarely used.
	return l.addCompiled(descriptorpb.File_google_protobuf_descriptor_proto, apipb.File_google_protobuf_api_proto,
		typepb.File_google_protobuf_type_proto, sourcecontextpb.File_google_protobuf_source_context_proto)
}

func (l *linker) addCompiled(files ...protoreflect.FileDescriptor) error {
	for _, file := range files {
		if _, err := l.addFile(protodesc.ToFileDescriptorProto(file), false); err != nil {
			return fmt.Errorf("load %s: %w", file.Path(), err)
		}
	}
	return nil
}

const (
	anyName       = "google.protobuf.Any"
	emptyName     = "google.protobuf.Empty"
	timestampName = "google.protobuf.Timestamp"
	durationName  = "google.protobuf.Duration"
	valueName     = "google.protobuf.Value"
	nullName      = "google.protobuf.NullValue"
	fieldMaskName = "google.protobuf.FieldMask"
)

// wrapperTypes lists the messages whose JSON form is the value of their only field.
var wrapperTypes = map[protoreflect.FullName]bool{
	"google.protobuf.DoubleValue": true, "google.protobuf.FloatValue": true, "google.protobuf.Int64Value": true,
	"google.protobuf.UInt64Value": true, "google.protobuf.Int32Value": true, "google.protobuf.UInt32Value": true,
	"google.protobuf.BoolValue": true, "google.protobuf.StringValue": true, "google.protobuf.BytesValue": true,
	"google.protobuf.Struct": true, "google.protobuf.ListValue": true,
}
