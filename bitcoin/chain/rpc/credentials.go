package rpc

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/frostfed/frostfed/internal/base/blocking"
	"github.com/frostfed/frostfed/internal/base/redact"
	"github.com/frostfed/frostfed/internal/base/textfile"
)

// maxSecretFile limits how many bytes of a cookie or password file are read, in case the path points to a large file by
// mistake.
const maxSecretFile = 4096

// A login is a username and password for HTTP basic authentication. The zero value means no authentication.
type login struct{ user, password string }

// credentials reads the login from disk. This happens on every call, because Bitcoin Core writes a new cookie each time
// it starts and operators rotate passwords.
func (c *Client) credentials(ctx context.Context) (login, error) {
	read := func(path string) (string, error) {
		return blocking.Call(ctx, &c.files, func() (string, error) { return readSecret(path) })
	}

	if c.cfg.CookieFile != "" {
		cookie, err := read(c.cfg.CookieFile)
		if err != nil {
			return login{}, fmt.Errorf("read cookie: %w", err)
		}
		user, password, ok := strings.Cut(cookie, ":")
		if !ok {
			return login{}, fmt.Errorf("read cookie: %s is not user:password", c.cfg.CookieFile)
		}
		return login{user, password}, nil
	}

	if c.cfg.PasswordFile == "" {
		return login{user: c.cfg.User}, nil
	}
	password, err := read(c.cfg.PasswordFile)
	if err != nil {
		return login{}, fmt.Errorf("read node password: %w", redact.Path(err))
	}
	return login{c.cfg.User, password}, nil
}

// secrets returns the secrets that a request with this login reveals to the node. They're redacted from any text that
// comes from the node or net/http before it's included in an error.
func (c *Client) secrets(l login) redact.Secrets {
	basic := base64.RawStdEncoding.EncodeToString([]byte(l.user + ":" + l.password))
	return append(redact.InURL(c.url), l.password, basic)
}

// readSecret reads the first line of a small text file, which may be a pipe.
func readSecret(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxSecretFile))
	if err != nil {
		return "", err
	}
	text, err := textfile.Decode(content)
	line, _, _ := strings.Cut(string(text), "\n")
	return strings.TrimSuffix(line, "\r"), err
}
