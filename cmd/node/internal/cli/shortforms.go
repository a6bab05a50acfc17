package cli

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"github.com/frostfed/frostfed/cmd/node/internal/config"
)

// acceptShortForm lets a flag for a duration take days, and a flag for a URL take HOST:PORT.
func acceptShortForm(f *pflag.Flag) {
	if f.Value.Type() == "duration" {
		f.Value = durationValue{f.Value}
	} else if f.Name == "api" {
		f.Value = httpsValue{f.Value}
	} else if slices.Contains([]string{"chain-url", "mirror", "url"}, f.Name) {
		f.Value = urlValue{f.Value}
	} else {
		return
	}
	if f.DefValue == "0s" || f.DefValue == "[]" {
		f.DefValue = "" // the help omits these defaults only for pflag's own types
	}
}

type urlValue struct{ pflag.Value }

func (v urlValue) Set(text string) error { return v.Value.Set(config.ExpandURL(text)) }

// An httpsValue is a urlValue for which HOST:PORT means https on loopback too.
type httpsValue struct{ pflag.Value }

func (v httpsValue) Set(text string) error {
	if config.ExpandURL(text) != text {
		text = "https://" + text
	}
	return v.Value.Set(text)
}

type durationValue struct{ pflag.Value }

var leadingDays = regexp.MustCompile(`^(\d+(?:\.\d+)?)d(.*)$`)

func (v durationValue) Set(text string) error {
	if m := leadingDays.FindStringSubmatch(text); m != nil {
		days, _ := strconv.ParseFloat(m[1], 64) // too many digits give Inf, which is refused below
		text = strconv.FormatFloat(24*days, 'f', -1, 64) + "h" + m[2]
	}
	if _, err := time.ParseDuration(text); err != nil {
		return errors.New("not a duration such as 90s, 10m, 12h or 7d")
	}
	return v.Value.Set(text)
}
