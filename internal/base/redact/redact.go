// Package redact keeps the secrets of a connection out of logs and errors. Hosted services put API keys into the
// path or query of a URL, net/http quotes the URL in its errors, and servers repeat requests in theirs.
//
// The scheme, host and port of a URL are not treated as secret.
package redact

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

const (
	hidden = "[hidden]"

	// minSecret is the length in bytes below which a string is not hidden. It could not protect anything, and
	// would match inside ordinary words.
	minSecret = 4

	// maxText bounds the result of Text, in bytes, without the ellipsis.
	maxText = 400
)

// URL returns the scheme, host and port of an address, followed by "/[hidden]" if the address has any other part.
// An address that cannot be parsed is hidden entirely. The empty string stays empty.
func URL(address string) string {
	if address == "" {
		return ""
	}
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return hidden
	}

	// Part of a password with a slash, question mark or hash in it is parsed as the port, or after an @ as the host.
	ats := strings.Count(address, "@")
	if ats > 1 || (ats == 1 && u.User == nil) {
		return hidden
	}

	origin := u.Scheme + "://" + u.Host
	if !strings.EqualFold(strings.TrimSuffix(address, "/"), origin) {
		return origin + "/" + hidden
	}
	return address
}

// Secrets is a list of strings to hide. A server that knows a secret can disguise it beyond recognition; Secrets
// finds it as it was sent, decoded, or quoted by Go.
type Secrets []string

// InURL returns each part of u that may be a secret: user, password, path segments, and query names and values.
func InURL(u *url.URL) Secrets {
	password, _ := u.User.Password()
	secrets := Secrets{u.User.Username(), password}
	isSeparator := func(r rune) bool { return strings.ContainsRune("/&;=", r) }
	for _, part := range strings.FieldsFunc(u.EscapedPath()+"/"+u.RawQuery, isSeparator) {
		// Each is empty if part is not validly escaped.
		inPath, _ := url.PathUnescape(part)
		inQuery, _ := url.QueryUnescape(part)
		secrets = append(secrets, part, inPath, inQuery)
	}
	return secrets
}

// Text makes text from a server fit for a log: without the secrets, without control characters, and cut after
// 400 bytes.
func (s Secrets) Text(text string) string {
	var forms []string
	for _, secret := range s {
		if len(secret) >= minSecret {
			quoted := strconv.Quote(secret)
			forms = append(forms, secret, quoted[1:len(quoted)-1])
		}
	}

	// The longest first, in case one secret contains another.
	slices.SortFunc(forms, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	var pairs []string
	for _, form := range forms {
		pairs = append(pairs, form, hidden)
	}
	text = strings.NewReplacer(pairs...).Replace(text) // before the cut, which could split a secret

	if len(text) > maxText {
		text = text[:maxText] + "…"
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, strings.ToValidUTF8(text, ""))
}

// Error returns an error of net/http, or one about a server's answer, with its message passed through Text and
// without the URL that net/http adds. errors.Is and errors.As still find the cause. It returns nil for nil.
func (s Secrets) Error(err error) error {
	if err == nil {
		return nil
	}
	var withURL *url.Error
	if errors.As(err, &withURL) {
		err = withURL.Err
	}
	return &redacted{s.Text(err.Error()), err}
}

type redacted struct {
	text  string
	cause error
}

func (e *redacted) Error() string { return e.text }
func (e *redacted) Unwrap() error { return e.cause }
