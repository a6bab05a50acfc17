package main

import (
	"errors"
	"fmt"
	"html"
	"io"
	"os/exec"
	"path/filepath"
	"runtime"

	"github.com/spf13/cobra"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/durable"
)

func (a *app) openCmd() *cobra.Command {
	var printed bool
	cmd := &cobra.Command{
		Use:   "open",
		Short: "Open the member's page in a browser",
		Long: `Open the member's page in a browser of this machine. It shows whether the member can sign,
what is wrong, and which payouts and proposals wait for your decision; you decide there too.

The address works once, within a minute, and gives all rights. The page stays open for up to 12
hours, until you close it or the member stops. Only this machine can reach it, unless api.page
says otherwise. From another one forward its port, with the same number on both sides:

  ssh -L PORT:127.0.0.1:PORT MACHINE

JSON: NewSessionResponse of the API.`,
		Example: `  frostfed open
  frostfed open --print                 # the address, for a browser that you start yourself`,
		RunE: func(cmd *cobra.Command, _ []string) error {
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
	return cmd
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
