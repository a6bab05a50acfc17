package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/p2p"
)

const variablePrefix = "FROSTFED_"

// otherVariables are the environment variables that frostfed reads, besides those that override a setting.
var otherVariables = []string{
	"FROSTFED_API", "FROSTFED_API_CERT", "FROSTFED_DIR", "FROSTFED_PASSPHRASE_FILE", "FROSTFED_TOKEN_FILE",
	p2p.NoDefaultSeeds,
}

// CheckVariables returns an error for each environment variable that is named after a setting but doesn't set it. The
// operator could otherwise believe that a limit is in force.
func CheckVariables(getenv func(string) string) error {
	var problems []error
	for _, s := range new(File).Settings() {
		for _, key := range slices.Compact([]string{s.Key, strings.TrimPrefix(s.Key, "policy.")}) {
			name := variablePrefix + strings.ToUpper(strings.ReplaceAll(key, ".", "_"))
			if name != s.Env && getenv(name) != "" {
				err := fmt.Errorf("%w: $%s has no effect", ErrInvalid, name)
				problems = append(problems, hint.Add(err, "unset it, and set %s in %s", s.Key, Name))
			}
		}
	}
	return hint.Join(problems...)
}

// IsUnknownVariable reports whether a variable looks like one of frostfed's, but isn't. That's only worth a warning,
// because scripts use such names too, and Kubernetes defines several for a service called frostfed.
func IsUnknownVariable(name string) bool {
	isSetting := slices.ContainsFunc(new(File).Settings(), func(s Setting) bool { return s.Env == name })
	return strings.HasPrefix(name, variablePrefix) && !isSetting && !slices.Contains(otherVariables, name)
}
