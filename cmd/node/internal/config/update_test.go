package config

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestUpdateOnlyChangesOneLine(t *testing.T) {
	setUser := func(f *File) { f.Chain.User = "new" }
	tests := []struct{ name, text, want string }{
		{"first line", "chain.user = 'old'\nlan = true\n", "chain.user = \"new\"\nlan = true\n"},
		{"last line", "lan = true\nchain.user = 'old'", "lan = true\nchain.user = \"new\""},
		{"comments", "#chain.user = 1\nchain.user = '#'\n# why\n", "#chain.user = 1\nchain.user = \"new\"\n# why\n"},
		{"spacing", " chain.user='old'\r\n", "chain.user = \"new\"\r\n"},
		{"missing", "lan = true", "lan = true\nchain.user = \"new\"\n"},
		{"missing with other sections", "[api]\n", "\nchain.user = \"new\"\n[api]\n"},
		{"unchanged", "chain.user='new'", "chain.user='new'"},
	}
	description := regexp.MustCompile(`# RPC username.*\n`)
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			must.Do(t, os.WriteFile(Path(dir), []byte(test.text), 0o600))

			_, err := Update(dir, setUser)
			must.Do(t, err)

			if got := description.ReplaceAllString(string(must.Get(os.ReadFile(Path(dir)))), ""); got != test.want {
				t.Errorf("the file is %q, want %q", got, test.want)
			}
		})
	}
}

func TestUpdateLeavesAReformattedSettingAlone(t *testing.T) {
	texts := map[string]string{
		"section":                "[chain]\nuser = 'old'\n",
		"missing in its section": "[chain]\n",
		"inline table":           "chain = {user = 'old'}\n",
		"several lines":          "chain.user = '''\nold'''\n",
	}
	for name, text := range texts {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			must.Do(t, os.WriteFile(Path(dir), []byte(text), 0o600))

			if _, err := Update(dir, func(f *File) { f.Chain.User = "new" }); err == nil {
				t.Error("Update succeeded, want an error")
			}
			if got := string(must.Get(os.ReadFile(Path(dir)))); got != text {
				t.Errorf("the file is %q, want %q", got, text)
			}
		})
	}
}

func TestUpdateFollowsASymbolicLink(t *testing.T) {
	dir := t.TempDir()
	target := Path(t.TempDir())
	must.Do(t, os.WriteFile(target, []byte("lan = false"), 0o600))
	must.Do(t, os.Symlink(target, Path(dir)))

	_, err := Update(dir, func(f *File) { f.LAN = true })
	must.Do(t, err)

	if got := string(must.Get(os.ReadFile(target))); got != "lan = true" {
		t.Errorf("the target is %q, want the new setting", got)
	}
	if _, err := os.Readlink(Path(dir)); err != nil {
		t.Errorf("the link was replaced: %v", err)
	}
}

func TestUpdateOnlyAddsSafeguardsForAFirstNetwork(t *testing.T) {
	const signingOnly = "policy.validator = []\n"
	for text, wantComplete := range map[string]bool{signingOnly: true, signingOnly + "network = 'signet'\n": false} {
		dir := t.TempDir()
		must.Do(t, os.WriteFile(Path(dir), []byte(text), 0o600))

		_, err := Update(dir, func(f *File) { f.SetNetwork("regtest") })
		must.Do(t, err)

		if _, err := LoadToRun(dir); (err == nil) != wantComplete {
			t.Errorf("LoadToRun after updating %q = %v, want success = %t", text, err, wantComplete)
		}
	}
}

func TestNewFileListsTheBitcoinNodeAndRecoveryCopy(t *testing.T) {
	dir := t.TempDir()
	must.Do(t, Default("signet").Write(dir))

	text := string(must.Get(os.ReadFile(Path(dir))))
	for _, key := range []string{"recovery_copy", "chain.url", "chain.cookie_file", "chain.user", "chain.cert_file"} {
		if !strings.Contains(text, "\n"+key+" = ") {
			t.Errorf("the file doesn't set %s:\n%s", key, text)
		}
	}
}
