package config

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

func only(name string) func(string) string {
	return func(wanted string) string { return map[string]string{name: "1"}[wanted] }
}

func TestEverySettingsVariableAppliesOrIsRefused(t *testing.T) {
	for _, s := range new(File).Settings() {
		name := "FROSTFED_" + strings.ToUpper(strings.ReplaceAll(s.Key, ".", "_"))

		err := CheckVariables(only(name))

		if isRefused := errors.Is(err, ErrInvalid); isRefused == (s.Env == name) {
			t.Errorf("CheckVariables with $%s = %v, but the variable for %s is %q", name, err, s.Key, s.Env)
		}
	}

	if err := CheckVariables(only("FROSTFED_DAILY_LIMIT")); !errors.Is(err, ErrInvalid) {
		t.Errorf("CheckVariables with a limit that omits its section = %v, want ErrInvalid", err)
	}
}

func TestOtherProgramsVariablesAreNotRefused(t *testing.T) {
	for _, name := range []string{"FROSTFED_SERVICE_HOST", "FROSTFED_API_PORT", "FROSTFED_TEST", "FROSTFED_CHAINURL"} {
		if err := CheckVariables(only(name)); err != nil {
			t.Errorf("CheckVariables with $%s = %v, want nil", name, err)
		}
		if !IsUnknownVariable(name) {
			t.Errorf("IsUnknownVariable(%s) = false, want true", name)
		}
	}
}

func TestVariablesOfTheCLIAndTheDeploymentsAreKnown(t *testing.T) {
	variable := regexp.MustCompile(`FROSTFED_[A-Z_]+`)
	found := make(map[string]string)
	for _, dir := range []string{"../..", "../../../../deploy"} {
		must.Do(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			isTest := strings.HasSuffix(path, "_test.go") || strings.Contains(path, "testdata")
			if err != nil || entry.IsDir() || isTest {
				return err
			}
			for _, name := range variable.FindAllString(string(must.Get(os.ReadFile(path))), -1) {
				found[name] = path
			}
			return nil
		}))
	}

	if found["FROSTFED_DIR"] == "" {
		t.Fatalf("found %v, want FROSTFED_DIR among them", found)
	}
	for name, path := range found {
		if IsUnknownVariable(name) || CheckVariables(only(name)) != nil {
			t.Errorf("%s uses $%s, which is unknown or refused", path, name)
		}
	}
}
