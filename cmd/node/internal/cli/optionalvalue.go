package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// optionalValuesKey is the flag annotation that lists the values of a flag whose value is optional.
const optionalValuesKey = "frostfed_optional_values"

// OptionalValue makes the value of a flag optional, with the first of values as the default. Unlike with pflag alone,
// the listed values may follow the flag after a space as well as an equals sign.
func OptionalValue(cmd *cobra.Command, name string, values ...string) {
	cmd.Flag(name).NoOptDefVal = values[0]
	_ = cmd.Flags().SetAnnotation(name, optionalValuesKey, values) // fails only for a flag that doesn't exist
}

// joinOptionalValues rewrites "--flag value" as "--flag=value" for the flags marked by [OptionalValue].
func joinOptionalValues(root *cobra.Command, args []string) []string {
	cmd, _, err := root.Find(args)
	if err != nil {
		return args // executing the command reports this
	}

	args = slices.Clone(args)
	for i := 0; i+1 < len(args) && args[i] != "--"; i++ {
		name, isFlag := strings.CutPrefix(args[i], "--")
		flag := cmd.Flags().Lookup(name)
		if isFlag && flag != nil && slices.Contains(flag.Annotations[optionalValuesKey], args[i+1]) {
			args = slices.Replace(args, i, i+2, args[i]+"="+args[i+1])
		}
	}
	return args
}
