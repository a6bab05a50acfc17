package kit

import "reflect"

// EachField returns one T per field of the struct T, with only that field set. Testing a copy function with all of them
// finds dropped and swapped fields. It panics on a kind of field that it can't set.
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
