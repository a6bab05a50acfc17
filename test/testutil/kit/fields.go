package kit

import "reflect"

// EachField returns one T for each field of the struct T, in which only that field is set. A test of a copy that tries
// them all finds lost fields and swapped fields. It panics for a kind of field that it cannot set.
func EachField[T any]() []T {
	values := make([]T, reflect.TypeFor[T]().NumField())
	for i := range values {
		fill(reflect.ValueOf(&values[i]).Elem().Field(i), "value")
	}
	return values
}

func fill(v reflect.Value, text string) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), text)
	case reflect.Struct:
		for field, value := range v.Fields() {
			fill(value, field.Name)
		}
	default:
		v.SetString(text)
	}
}
