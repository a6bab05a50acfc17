package server

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"testing"
)

func TestListenersGetEverySetting(t *testing.T) {
	cfg := Config{
		Socket:         true,
		Listen:         "listen",
		Dashboard:      "dashboard",
		DashboardFiles: http.NewServeMux(),
		Hosts:          []string{"host"},
		CertFile:       "cert",
		KeyFile:        "key",
		Metrics:        "metrics",
		Reload:         func(context.Context, bool) ([]string, []string, error) { return nil, nil, nil },
		Stop:           func() {},
	}
	settings := reflect.ValueOf(cfg.settings())

	for field, want := range reflect.ValueOf(cfg).Fields() {
		if field.Name == "Funds" {
			continue
		}
		if want.IsZero() {
			t.Errorf("this test doesn't set Config.%s", field.Name)
		}

		// Functions can't be compared, but their printed addresses can.
		if got := settings.FieldByName(field.Name); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("Settings.%s = %v, want %v", field.Name, got, want)
		}
	}
}
