package operate

import (
	"context"
	"errors"
	"fmt"
	"html"
	"io"
	"net/url"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/base/durable"
)

// loginFile is the file in the data directory that redirects the browser to the dashboard.
const loginFile = "dashboard.html"

// DashboardCmd returns the 'frostfed dashboard' command.
func DashboardCmd(a *cli.App) *cobra.Command {
	var printOnly bool
	var publicURL, access string
	cmd := &cobra.Command{
		Use:   "dashboard",
		Short: "Open the dashboard in a browser",
		Long: `Open the dashboard in a browser on this machine. It shows the node's health, the ledger and
the proposals that need your vote.

The login link works once and expires after five minutes. The session lasts for 12 hours,
or until you log out, the daemon stops, or you revoke it with 'frostfed admin token revoke'.
Revoking a session also revokes its approvals; logging out doesn't.

By default, the dashboard is only reachable from this machine. Set api.dashboard to change
that. Behind a reverse proxy, pass the proxy's address with --url. From another machine, use
--print and forward the port, using the same port number on both ends:

  ssh -L PORT:127.0.0.1:PORT MACHINE

JSON: the API's CreateSessionResponse, plus loginUrl.`,
		Example: `  frostfed dashboard
  frostfed dashboard --print --access read    # print a read-only login link
  frostfed dashboard --print --url https://member.example.org`,
		RunE: a.WithClient(func(ctx context.Context, c cli.MemberClient, _ []string) error {
			level, err := parseAccessLevel(access)
			if err != nil {
				return err
			}
			if publicURL != "" && !isDashboardURL(publicURL) {
				return cli.Usage(fmt.Errorf("--url %q must be an https URL without a query or fragment", publicURL),
					"use a URL such as https://member.example.org")
			}

			var browser string
			if !printOnly && !a.JSON {
				if browser, err = findBrowser(a); err != nil {
					return cli.Hinted(err, "run 'frostfed dashboard --print' and open the link it prints")
				}
			}

			req := &pb.CreateSessionRequest{AccessLevel: level}
			res, err := c.CreateSession(ctx, req)
			if err != nil {
				return err
			}
			if publicURL != "" {
				// The dashboard's files are relative to this directory.
				res.DashboardUrl = strings.TrimSuffix(publicURL, "/") + "/"
			}
			if res.CertificateFingerprint != "" && !a.JSON {
				fmt.Fprintf(a.Err, "SHA-256 fingerprint of the node's certificate:\n%s\n",
					cli.Clean(res.CertificateFingerprint))
			}

			address := res.DashboardUrl + "#t=" + res.Secret // browsers don't send the fragment to servers
			if browser != "" {
				return browse(a, browser, address)
			}
			result := cli.JSONWith(res, cli.JSONParts{"loginUrl": address})
			return a.Show(result, func(w io.Writer) { fmt.Fprintln(w, address) })
		}),
	}
	cmd.Flags().BoolVar(&printOnly, "print", false, "print the login link instead of opening a browser")
	cmd.Flags().StringVar(&publicURL, "url", "", "the dashboard's `URL` behind a reverse proxy or forwarded port")
	cmd.Flags().StringVar(&access, "access", "admin", "session access `LEVEL`: read, propose, approve or admin")
	return cmd
}

// isDashboardURL reports whether text is a URL that a session secret may be sent to.
func isDashboardURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && u.Scheme == "https" && u.Host != "" && !strings.ContainsAny(text, "?#")
}

// findBrowser returns the program that opens a file in the user's browser.
func findBrowser(a *cli.App) (string, error) {
	if runtime.GOOS == "darwin" {
		return exec.LookPath("open")
	}
	if a.Env("DISPLAY") == "" && a.Env("WAYLAND_DISPLAY") == "" {
		return "", errors.New("can't open a browser: no display found")
	}
	return exec.LookPath("xdg-open")
}

// browse opens a URL that contains a secret. It passes the URL in a private file, because a process's arguments are
// visible to every user on the machine.
func browse(a *cli.App, browser, address string) error {
	dir, err := a.Dir()
	if err != nil {
		return err
	}

	const redirect = `<!doctype html><meta http-equiv="refresh" content="0; url=%s">` + "\n"
	file := filepath.Join(dir, loginFile)
	if err := durable.Replace(file, fmt.Appendf(nil, redirect, html.EscapeString(address)), 0o600); err != nil {
		return err
	}

	program := exec.Command(browser, file)
	if err := program.Start(); err != nil {
		return err
	}

	// A sandboxed browser, such as a snap, can't read the data directory, so print the link too. Only do that on a
	// terminal, since any other output could end up in a log, and logs must not contain secrets.
	if _, isTerminal := cli.TerminalOf(a.Err); isTerminal {
		fmt.Fprintf(a.Err, "Opening the dashboard. If nothing happens, use this link:\n%s\n", cli.Clean(address))
	} else {
		fmt.Fprintln(a.Err, "Opening the dashboard. If nothing happens, run 'frostfed dashboard --print'.")
	}
	return program.Process.Release() // it may keep running for as long as the browser does
}
