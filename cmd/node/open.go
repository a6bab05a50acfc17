package main

import (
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

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/durable"
)

func (a *app) openCmd() *cobra.Command {
	var printed bool
	var public string
	cmd := &cobra.Command{
		Use:   "open",
		Short: "Open the member's page in a browser",
		Long: `Open the member's page in a browser of this machine. It shows whether the member can sign,
what is wrong, and which payouts and proposals wait for your decision; you decide there too.

The address works once, within a minute, and gives all rights except making tokens and sessions.
The session lasts for 12 hours, or until the member stops or 'frostfed token revoke' ends it.
Only this machine can reach the page, unless api.page says otherwise. Behind a reverse proxy give
its address as --url. Or forward the port, with the same number on both sides:

  ssh -L PORT:127.0.0.1:PORT MACHINE

JSON: NewSessionResponse of the API.`,
		Example: `  frostfed open
  frostfed open --print                 # the address, for a browser that you start yourself
  frostfed open --print --url https://member.example.org`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if public != "" && !isPageURL(public) {
				return usage(fmt.Errorf("--url %q is not an https address without a query or fragment", public),
					"give e.g. https://member.example.org")
			}
			var browser string
			if !printed && !a.json {
				var err error
				if browser, err = a.browser(); err != nil {
					return hinted(err, "open the address that 'frostfed open --print' shows. On a machine without a screen see 'frostfed open --help'")
				}
			}
			res, err := call(cmd.Context(), a, client.NewSession, &v1.NewSessionRequest{})
			if err != nil {
				return err
			}
			if res.Page == "" {
				return errors.New("this member does not serve a page")
			}
			if public != "" {
				res.Page = strings.TrimSuffix(public, "/") + "/" // the page names its files relative to this folder
			}
			address := res.Page + "#t=" + res.Secret
			if browser == "" {
				return a.show(res, func(w io.Writer) { fmt.Fprintln(w, address) })
			}
			dir, err := a.dir()
			if err != nil {
				return err
			}
			// Everybody on this machine can read the arguments of a process, but not this file.
			file, err := filepath.Abs(dir.OpenPath())
			if err != nil {
				return err
			}
			if err := durable.Replace(file, fmt.Appendf(nil, "<!doctype html><meta http-equiv=\"refresh\" content=\"0; url=%s\">\n", html.EscapeString(address)), 0o600); err != nil {
				return err
			}
			program := exec.Command(browser, file)
			if err := program.Start(); err != nil {
				return err
			}
			fmt.Fprintln(a.err, "the page opens in your browser; if not, see 'frostfed open --print'")
			return program.Process.Release() // it may run as long as the browser
		},
	}
	cmd.Flags().BoolVar(&printed, "print", false, "print the address instead of starting a browser")
	cmd.Flags().StringVar(&public, "url", "", "`URL` at which a reverse proxy serves the page")
	return cmd
}

// isPageURL reports whether the secret of a session may be sent to this address.
func isPageURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && u.Scheme == "https" && u.Host != "" && !strings.ContainsAny(text, "?#")
}

// browser returns the program that opens a file in the user's browser.
func (a *app) browser() (string, error) {
	if runtime.GOOS == "darwin" {
		return exec.LookPath("open")
	}
	if a.env("DISPLAY") == "" && a.env("WAYLAND_DISPLAY") == "" {
		return "", errors.New("no screen to open a browser on")
	}
	return exec.LookPath("xdg-open")
}
