package health

import (
	"reflect"
	"testing"
)

// Nodes whose checks differ in any way, such as those of a canary, must not use each other's results.
func TestEachFieldChangesTheIDOfACheck(t *testing.T) {
	for i := range reflect.TypeFor[Check]().NumField() {
		var c Check
		switch field := reflect.ValueOf(&c).Elem().Field(i); field.Kind() {
		case reflect.String:
			field.SetString("a")
		case reflect.Bool:
			field.SetBool(true)
		case reflect.Struct:
			c.Target.Address = "a"
		default:
			field.SetInt(1)
		}
		if c.id() == (Check{}).id() {
			t.Errorf("%s doesn't change the id", reflect.TypeFor[Check]().Field(i).Name)
		}
	}
}
