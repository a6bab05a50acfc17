package cli

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/frostfed/frostfed/api/client"
	"github.com/frostfed/frostfed/internal/base/errno"
	"github.com/frostfed/frostfed/internal/base/filemode"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/server/access"
)

// remoteFlags are the global flags for connecting to a node without using the socket in its data directory.
type remoteFlags struct {
	address, tokenFile, certFile string

	// Where each value came from, for use in errors: the flag, or the variable if ApplyRemoteEnv used it.
	addressSource, tokenSource, certSource string
}

func (r *remoteFlags) register(flags *pflag.FlagSet) {
	r.addressSource = "--api"
	r.tokenSource = "--token-file"
	r.certSource = "--api-cert"

	flags.StringVar(&r.address, "api", "",
		"API `ADDRESS` of the node: HOST:PORT, a URL or a socket path (default $FROSTFED_API)")
	flags.StringVar(&r.tokenFile, "token-file", "",
		"read the API token from `FILE` (default $FROSTFED_TOKEN_FILE)")
	flags.StringVar(&r.certFile, "api-cert", "",
		"trust only the TLS certificate in `FILE`, such as the node's api.crt (default $FROSTFED_API_CERT)")
}

// ApplyRemoteEnv uses environment variables as the defaults for --api, --token-file and --api-cert. Call it only for
// commands that accept those flags, and after [App.CheckGlobalFlags].
func (a *App) ApplyRemoteEnv(cmd *cobra.Command) error {
	given := cmd.Flags().Changed

	if address := a.Env("FROSTFED_API"); address != "" && !given("api") {
		if given("dir") {
			return Usage(errors.New("--dir can't be combined with $FROSTFED_API"),
				"unset FROSTFED_API to use the local node, or omit --dir to use the remote one")
		}
		// Going through the flag expands HOST:PORT.
		if err := cmd.Flag("api").Value.Set(address); err != nil {
			return Usage(fmt.Errorf("$FROSTFED_API: %w", err), "")
		}
		a.remote.addressSource = "$FROSTFED_API"
	}
	if file := a.Env("FROSTFED_TOKEN_FILE"); file != "" && !given("token-file") {
		a.remote.tokenFile = file
		a.remote.tokenSource = "$FROSTFED_TOKEN_FILE"
	}

	// An explicit --api that doesn't use TLS also overrides the certificate that goes with $FROSTFED_API.
	isCertOverridden := given("api-cert") || (given("api") && !a.remote.usesTLS())
	if file := a.Env("FROSTFED_API_CERT"); file != "" && !isCertOverridden {
		a.remote.certFile = file
		a.remote.certSource = "$FROSTFED_API_CERT"
	}

	// The user probably meant to call a remote node, so don't silently use the local socket with full access.
	if a.remote.certFile != "" && !a.remote.usesTLS() {
		return Usage(fmt.Errorf("%s has no effect unless --api or $FROSTFED_API is an https URL", a.remote.certSource),
			"pass --api https://HOST:PORT, using the port from the node's api.listen")
	}
	return nil
}

func (r *remoteFlags) usesTLS() bool {
	return strings.HasPrefix(strings.ToLower(r.address), "https://")
}

// NextCall is like [App.Next] for a command that calls the API. It also repeats the flags that selected the node, so
// that the command can't reach a different one.
func (a *App) NextCall(command string) string {
	next := a.Next(command)
	flags := [][2]string{
		{a.remote.addressSource, a.remote.address},
		{a.remote.tokenSource, a.remote.tokenFile},
		{a.remote.certSource, a.remote.certFile},
	}
	for _, flag := range flags {
		source, value := flag[0], flag[1]
		if value != "" && strings.HasPrefix(source, "--") { // a variable is still set for the next command
			next += " " + source + " " + QuotePath(value)
		}
	}
	return next
}

// IsRemote reports whether the node was selected with --api or $FROSTFED_API. If so, the data directory may belong to a
// different node and must not be used as a fallback.
func (a *App) IsRemote() bool { return a.remote.address != "" }

// Client returns an API client for the node selected by the global flags. On stderr, the client explains why a call is
// blocked, and warns if the node's answers may be out of date.
func (a *App) Client() (MemberClient, error) {
	var err error
	target := client.Target{Address: a.remote.address, CertFile: a.remote.certFile}
	switch {
	case target.Address == "":
		target.Dir, err = a.Dir()
	case !strings.Contains(target.Address, "://"):
		target.Address, err = filepath.Abs(target.Address)
	}
	if err != nil {
		return nil, err
	}

	if a.remote.tokenFile != "" {
		target.Token, err = a.readToken(a.remote.tokenFile)
		if err != nil {
			return nil, secretFileError("token", a.remote.tokenSource, err)
		}
	}

	explainer := &delayExplainer{app: a}
	checker := &staleChecker{app: a}
	member, err := client.New(target, connect.WithInterceptors(
		connect.UnaryInterceptorFunc(refuseInvalidText),
		connect.UnaryInterceptorFunc(a.trackChanges),
		connect.UnaryInterceptorFunc(checker.intercept),
		connect.UnaryInterceptorFunc(explainer.intercept),
	))
	explainer.member = member
	checker.member = member
	switch {
	case errors.Is(err, client.ErrAddress), errors.Is(err, client.ErrPlainHTTP):
		return nil, fmt.Errorf("%s: %w", a.remote.addressSource, err)
	case err != nil && target.CertFile != "":
		return nil, fmt.Errorf("%s: %w", a.remote.certSource, err)
	}
	return member, err
}

// maxTokenFile is the maximum size of a token file, in bytes. A token is 26 characters long.
const maxTokenFile = 1024

var tokenText = regexp.MustCompile(`^[!-~]+$`)

func (a *App) readToken(path string) (string, error) {
	if err := filemode.CheckPrivate(path); err != nil {
		return "", err
	}
	text, err := a.ReadText(path, maxTokenFile)
	if err != nil {
		return "", err
	}

	token := strings.TrimSpace(string(text))
	if !tokenText.MatchString(token) {
		return "", hint.Add(fmt.Errorf("%s doesn't contain a token", path),
			"save the line printed by 'frostfed admin token create NAME --access LEVEL' to that file")
	}
	return token, nil
}

// badTokenHint returns the hint for a call that the node refused because its token is missing, revoked or expired.
func (a *App) badTokenHint() string {
	const create = "create a token with 'frostfed admin token create NAME --access LEVEL' on the node's machine"
	if a.remote.tokenFile == "" {
		return create + ", save it to a file, and pass that with --token-file"
	}

	next := create + ", and save it to the file in " + a.remote.tokenSource
	if !strings.Contains(a.remote.address, "://") {
		next = "the node's socket doesn't need a token, so retry without " + a.remote.tokenSource + "; or " + next
	}
	return next
}

// explainConnection returns the reason and hint for a call that never reached the node. The hint is empty for any other
// error, and when the data directory's daemon isn't running.
func (a *App) explainConnection(err error) (reason Reason, next string) {
	source := a.remote.addressSource
	wrongName, isWrongName := errors.AsType[x509.HostnameError](err)
	missingPort := a.remote.address != "" && !strings.ContainsAny(a.remote.address, `:/\`)
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return ReasonConnectionFailed,
			"copy api.crt from the node's data directory (or its api.cert_file, if set) and pass it with " +
				a.remote.certSource
	case isWrongName && !strings.HasPrefix(wrongName.Certificate.Subject.CommonName, access.SubjectPrefix):
		return ReasonConnectionFailed,
			"connect using a name in the node's certificate, or ask its operator to get a certificate for this name"
	case isWrongName:
		return ReasonConnectionFailed,
			"connect using a name in the node's certificate; or stop the node, add this name or address to " +
				"api.hosts, delete its api.crt, restart it, and copy the new api.crt"
	case errors.As(err, new(x509.CertificateInvalidError)):
		return ReasonConnectionFailed,
			"check this machine's clock; if it's correct, ask the node's operator to renew api.cert_file"
	case errors.As(err, new(*net.DNSError)):
		return ReasonConnectionFailed, "check the hostname in " + source + " and this machine's DNS settings"
	case errors.Is(err, http.ErrSchemeMismatch), errors.As(err, new(tls.RecordHeaderError)):
		return ReasonConnectionFailed,
			"that port doesn't speak TLS; use the port from the node's api.listen in " + source
	case errors.Is(err, syscall.EACCES) && strings.Contains(a.remote.address, "://"):
		return ReasonConnectionFailed, "check whether a firewall or sandbox is blocking this connection"
	case errors.Is(err, syscall.EACCES):
		return ReasonConnectionFailed, "run this command as the same user as the daemon"
	case missingPort && errors.Is(err, fs.ErrNotExist):
		return ReasonUnreachable,
			"no such socket; if " + source + " is a hostname, add the port from the node's api.listen"
	case a.remote.address != "" && errno.IsNobodyListening(err):
		return ReasonUnreachable,
			"check that the node is running, and that " + source + " is its api.listen address or socket"
	}
	return ReasonFailed, ""
}
