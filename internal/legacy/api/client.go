package api

import (
	"crypto/x509"
	"errors"
	"net"
	"syscall"

	"connectrpc.com/connect"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/policy"
)

// Exit codes of the command line.
const (
	ExitOK       = 0
	ExitError    = 1
	ExitUsage    = 2
	ExitNotReady = 3
	ExitRefused  = 4
	ExitHalted   = 5 // the daemon stopped for safety: a person must act before it starts again
	ExitConfig   = 6 // the daemon cannot start until a person corrects its configuration or its files
)

// ExitCode is the exit code for what a call returned.
func ExitCode(err error) int {
	if err == nil {
		return ExitOK
	}
	if refusal(err) != nil {
		return ExitRefused
	}
	if notRunning(err) {
		return ExitNotReady
	}
	switch connect.CodeOf(err) {
	case connect.CodeInvalidArgument:
		return ExitUsage
	case connect.CodeUnavailable:
		return ExitNotReady
	}
	return ExitError
}

// Hint is what a person can do about an error of a call, or "" if the error says
// all there is to say.
func Hint(err error) string {
	switch {
	case err == nil:
		return ""
	case notRunning(err):
		return "the daemon is not running; start it with 'frostfed run'"
	case errors.Is(err, syscall.EACCES):
		return "run this as the user who runs the daemon"
	}
	if unknown := (x509.UnknownAuthorityError{}); errors.As(err, &unknown) {
		return "if the member made its certificate, copy api.crt from its data folder and give it as --api-cert"
	}
	if name := (x509.HostnameError{}); errors.As(err, &name) {
		return "call the member by a name in its certificate, or add this one to hosts under [api] in its config.toml"
	}
	if r := refusal(err); r != nil {
		return refusalAction(policy.Rule(r.Rule))
	}
	if hint := detail[*v1.Hint](err); hint != nil {
		return (*hint).Text
	}
	return ""
}

// notRunning says that nobody listens on the socket.
func notRunning(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial" && (errors.Is(op, syscall.ENOENT) || errors.Is(op, syscall.ECONNREFUSED))
}

func refusal(err error) *v1.Refusal {
	if r := detail[*v1.Refusal](err); r != nil {
		return *r
	}
	return nil
}

// detail returns the first detail of type M, or nil.
func detail[M any](err error) *M {
	var e *connect.Error
	if !errors.As(err, &e) {
		return nil
	}
	for _, d := range e.Details() {
		value, err := d.Value()
		if err != nil {
			continue
		}
		if m, ok := value.(M); ok {
			return &m
		}
	}
	return nil
}
