// Package nginx runs a real nginx for tests.
package nginx

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// Start runs nginx until the test ends, and waits for it to listen on address. servers is the contents of its http
// block, as in the guide. The guide's cache is moved to a temporary directory.
func Start(t testing.TB, address, servers string) {
	t.Helper()
	program, err := exec.LookPath("nginx")
	if err != nil {
		program = "/usr/sbin/nginx"
	}
	dir := t.TempDir()
	servers = strings.ReplaceAll(servers, "/var/cache/frostfed-pool", filepath.Join(dir, "cache"))

	// The rest of the configuration just confines nginx to one process and one directory.
	config := "daemon off; master_process off; pid pid; error_log stderr; events {} http { access_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += fmt.Sprintf("%s_temp_path %s;\n", kind, kind)
	}
	must.Do(t, os.WriteFile(filepath.Join(dir, "conf"), []byte(config+servers+"}"), 0o600))

	nginx := exec.CommandContext(t.Context(), program, "-p", dir, "-c", "conf", "-e", "stderr")
	nginx.Stderr = t.Output()
	must.Do(t, nginx.Start())
	t.Cleanup(func() { _ = nginx.Wait() }) // it's killed when the test ends

	kit.Eventually(t, "nginx listens", func(context.Context) error {
		c, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return c.Close()
	})
}
