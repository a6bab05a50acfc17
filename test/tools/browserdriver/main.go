// Command browserdriver runs a headless Chromium for package internal/testutil/browser:
//
//	browserdriver CHROMIUM PROFILE-DIR
//
// It serves the methods of [Driver] over JSON-RPC on stdin and stdout, and closes the browser when stdin is closed.
// It's a separate program to keep chromedp out of frostfed's go.mod.
package main

import (
	"context"
	"errors"
	"io"
	"log"
	"net/rpc"
	"net/rpc/jsonrpc"
	"os"

	"github.com/chromedp/cdproto/cdp"
	cdplog "github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: browserdriver CHROMIUM PROFILE-DIR")
	}
	if err := run(os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func run(chromium, profile string) (err error) {
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(chromium), chromedp.UserDataDir(profile),
		chromedp.IgnoreCertErrors) // nodes use self-signed certificates
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // Chromium refuses to run its sandbox as root
	}
	ctx, stop := chromedp.NewExecAllocator(context.Background(), options...)
	defer stop()

	driver := new(Driver)
	ctx, cancel := chromedp.NewContext(ctx, chromedp.WithListener(driver.watch))
	defer cancel()
	defer func() { err = errors.Join(err, chromedp.Cancel(ctx)) }()
	driver.ctx = ctx

	if err := chromedp.Do(ctx, chromedp.Navigate("about:blank")); err != nil {
		return err
	}
	if _, err := chromedp.Call(ctx, network.Enable, network.EnableParams{}); err != nil {
		return err
	}
	if _, err := chromedp.Call(ctx, cdplog.Enable, cdp.Empty{}); err != nil {
		return err
	}
	if err := rpc.Register(driver); err != nil {
		return err
	}
	jsonrpc.ServeConn(struct {
		io.ReadCloser
		io.Writer
	}{os.Stdin, os.Stdout})
	return nil
}
