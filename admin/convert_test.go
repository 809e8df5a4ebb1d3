package admin

import (
	"reflect"
	"testing"
)

// TestConversionsCopyEveryField fails if a field is added to only one side or is not copied.
func TestConversionsCopyEveryField(t *testing.T) {
	access := filled[Access]()
	for _, pair := range [][2]any{{*access, access.Internal()}, {*access, publicAccess(access.Internal())}} {
		for _, side := range pair {
			for field := range reflect.TypeOf(side).Fields() {
				if got := reflect.ValueOf(pair[1]).FieldByName(field.Name); field.IsExported() && (!got.IsValid() || got.IsZero()) {
					t.Errorf("%s is not copied from %T to %T", field.Name, pair[0], pair[1])
				}
			}
		}
	}
}

// filled returns a T in which no exported field is zero.
func filled[T any]() *T {
	v := new(T)
	fill(reflect.ValueOf(v).Elem())
	return v
}

func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				fill(value)
			}
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case reflect.String:
		v.SetString("set")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int64:
		v.SetInt(1)
	}
}
