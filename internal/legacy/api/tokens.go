package api

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/durable"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/federation"
)

const (
	secretTime  = time.Minute
	sessionTime = 12 * time.Hour
	// maxSessions bounds the memory of secrets, and of sessions. An operator has a few; beyond
	// that the oldest ends.
	maxSessions = 64
	// sessionPrefix begins the name of a session. No token has a colon in its name.
	sessionPrefix = "session:"

	tokenTime    = 365 * 24 * time.Hour
	maxTokenTime = 10 * tokenTime
	maxTokens    = 256
	maxTokenFile = 1 << 20
)

var (
	errTokenFile    = errors.New("the file of tokens is damaged")
	errTokenName    = hint.New("this name of a token is not 1 to 32 letters, digits, '-', '_' and '.'", "choose another name")
	errTokenUsed    = hint.New("a token has this name and is still valid", "choose another name, or revoke it with 'frostfed token revoke'")
	errTokenTime    = errors.New("a token is valid for at most ten years")
	errTokenUnknown = hint.New("no token or session has this name", "'frostfed token list' shows them")
	errTokenMany    = hint.New("there are 256 valid tokens", "revoke one that nobody needs with 'frostfed token revoke'")
	errNoRights     = hint.New("a token needs a right", "give --read, --pay or --sign KEY")
	errTokenAdmin   = hint.New("no token has all rights", "use the socket in the data folder, or a session, which ends by itself")
)

// rights are what a caller may do. Each includes Read; the zero value may nothing.
type rights struct {
	Read  bool     `json:"read,omitempty"`
	Admin bool     `json:"admin,omitempty"` // everything but rightIssue
	Pay   bool     `json:"pay,omitempty"`
	Sign  []string `json:"sign,omitempty"` // messages with these keys, by ID

	issue bool // see rightIssue
}

func (r rights) message() *v1.Rights {
	return &v1.Rights{Read: r.Read, Pay: r.Pay, Sign: r.Sign, Admin: r.Admin}
}

// grant gives rights to whoever knows the secret text with this hash. The texts are random
// (rand.Text, 128 bits or more), so a plain hash cannot be turned back.
type grant struct {
	Name    string    `json:"name"`
	Hash    []byte    `json:"sha256"`
	Rights  rights    `json:"rights"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
	Revoked bool      `json:"revoked,omitempty"`

	revoked chan struct{} // closed when it is revoked; nil for callers of a socket
}

func newGrant(name string, r rights, now time.Time, valid time.Duration) (*grant, string) {
	text := rand.Text()
	hash := sha256.Sum256([]byte(text))
	return &grant{Name: name, Hash: hash[:], Rights: r, Created: now, Expires: now.Add(valid), revoked: make(chan struct{})}, text
}

// check returns why the grant is over, or nil.
func (g *grant) check(now time.Time) error {
	switch {
	case g.Revoked:
		return errRevoked
	case !now.Before(g.Expires):
		return errExpired
	}
	return nil
}

// during returns a context that ends with the grant: a call may last for months. The caller of
// during must call end.
func (g *grant) during(ctx context.Context) (_ context.Context, end func()) {
	if g.revoked == nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	ctx, stop := context.WithDeadlineCause(ctx, g.Expires, errExpired)
	go func() {
		select {
		case <-g.revoked:
			cancel(errRevoked)
		case <-ctx.Done():
		}
	}()
	return ctx, func() { stop(); cancel(nil) }
}

// find returns the grant of a text, or nil. It compares with all of them, in constant time.
func find(grants []*grant, text string) (found *grant) {
	hash := sha256.Sum256([]byte(text))
	for _, g := range grants {
		if subtle.ConstantTimeCompare(hash[:], g.Hash) == 1 {
			found = g
		}
	}
	return found
}

// tokens are all ways in but the sockets.
type tokens struct {
	path string // of the file with saved; empty: they end with the process
	now  func() time.Time

	mu    sync.Mutex
	saved []*grant // made by NewToken
	// These end with the process, the oldest first: secrets to be traded once, and the sessions
	// that came of them.
	secrets, sessions []*grant
}

// openTokens reads the file of tokens, if there is one.
func openTokens(path string) (*tokens, error) {
	t := &tokens{path: path, now: time.Now}
	if path == "" {
		return t, nil
	}
	text, err := durable.Read(path, maxTokenFile)
	if errors.Is(err, fs.ErrNotExist) {
		return t, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read tokens: %w", err)
	}
	if err := json.Unmarshal(text, &t.saved); err != nil || slices.Contains(t.saved, nil) {
		return nil, hint.Add(fmt.Errorf("%w: %s", errTokenFile, path), "delete it, and make new tokens with 'frostfed token new'")
	}
	for _, g := range t.saved {
		g.revoked = make(chan struct{})
	}
	return t, nil
}

// save replaces the saved tokens, first on disk.
func (t *tokens) save(saved []*grant) error {
	if t.path != "" {
		var body bytes.Buffer
		e := json.NewEncoder(&body)
		e.SetIndent("", "  ")
		if err := e.Encode(saved); err != nil {
			return fmt.Errorf("write tokens: %w", err)
		}
		if err := durable.Replace(t.path, body.Bytes(), 0o600); err != nil {
			return fmt.Errorf("write tokens: %w", err)
		}
	}
	t.saved = saved
	return nil
}

// create returns a new token. One that is over gives its name away.
func (t *tokens) create(name string, r rights, valid time.Duration) (token string, expires time.Time, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	var saved []*grant
	live := 0
	for _, g := range t.saved {
		if over := g.check(now) != nil; !over && g.Name == name {
			return "", expires, errTokenUsed
		} else if !over {
			live++
		} else if g.Name == name {
			continue
		}
		saved = append(saved, g)
	}
	if live >= maxTokens {
		return "", expires, errTokenMany
	}
	if len(saved) >= maxTokens { // those that are over are kept only to say so
		saved = slices.DeleteFunc(saved, func(g *grant) bool { return g.check(now) != nil })
	}
	g, token := newGrant(name, r, now, valid)
	return token, g.Expires, t.save(append(saved, g))
}

// end revokes a grant that is not saved, and ends its calls. The caller holds the lock of tokens.
func (g *grant) end() {
	if !g.Revoked {
		g.Revoked = true
		close(g.revoked)
	}
}

// revoke ends a token or session, and the calls it is used for.
func (t *tokens) revoke(name string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, g := range slices.Concat(t.secrets, t.sessions) {
		if g.Name == name {
			g.end()
			return nil
		}
	}
	i := slices.IndexFunc(t.saved, func(g *grant) bool { return g.Name == name })
	if i < 0 {
		return errTokenUnknown
	}
	old := t.saved[i]
	if old.Revoked {
		return nil
	}
	ended := *old
	ended.Revoked = true
	saved := slices.Clone(t.saved)
	saved[i] = &ended
	if err := t.save(saved); err != nil {
		return err
	}
	close(old.revoked)
	return nil
}

// open returns the name of a new session, and a secret that trade takes once, within a minute.
func (t *tokens) open(r rights) (name, secret string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	g, secret := newGrant(sessionPrefix+strings.ToLower(rand.Text()[:8]), r, t.now(), secretTime)
	t.secrets = push(t.secrets, g)
	return g.Name, secret
}

// trade returns a session with the name and the rights of the secret, and its token; or errSecret.
func (t *tokens) trade(secret string) (session *grant, token string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	s := find(t.secrets, secret)
	if s == nil || s.check(now) != nil {
		return nil, "", errSecret
	}
	t.secrets = slices.DeleteFunc(t.secrets, func(g *grant) bool { return g == s })
	session, token = newGrant(s.Name, s.Rights, now, sessionTime)
	t.sessions = push(t.sessions, session)
	return session, token, nil
}

// push appends a grant. All of a list live equally long, so the first is the next to end.
func push(grants []*grant, g *grant) []*grant {
	if len(grants) == maxSessions {
		grants[0].end() // it can no longer be listed or revoked
		grants = slices.Delete(grants, 0, 1)
	}
	return append(grants, g)
}

// caller returns the grant of a token, or why there is none.
func (t *tokens) caller(token string) (*grant, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	g := find(slices.Concat(t.saved, t.sessions), token)
	if g == nil {
		return nil, errUnknown
	}
	return g, g.check(t.now())
}

// rights checks what a request asks for, and finds the keys that it names.
func (s *service) rights(ctx context.Context, m *v1.Rights) (r rights, err error) {
	if m == nil || !m.Read && !m.Pay && !m.Admin && len(m.Sign) == 0 {
		return r, errNoRights
	}
	r = rights{Read: true, Pay: m.Pay, Admin: m.Admin}
	r.Sign, err = look(ctx, s.Daemon, func(core *federation.Core) (ids []string, _ error) {
		keys := core.Keys()
		for _, name := range m.Sign {
			k, err := findKey(keys, name)
			if err != nil {
				return nil, err
			}
			ids = append(ids, k.ID.String())
		}
		return ids, nil
	})
	return r, err
}

func (s *service) NewToken(ctx context.Context, req *connect.Request[v1.NewTokenRequest]) (*connect.Response[v1.NewTokenResponse], error) {
	valid := tokenTime
	if req.Msg.ValidSeconds != 0 {
		if req.Msg.ValidSeconds < 0 || req.Msg.ValidSeconds > int64(maxTokenTime/time.Second) {
			return nil, asError(errTokenTime)
		}
		valid = time.Duration(req.Msg.ValidSeconds) * time.Second
	}
	if !federation.ValidLabel(req.Msg.Name) {
		return nil, asError(errTokenName)
	}
	r, err := s.rights(ctx, req.Msg.Rights)
	if err == nil && r.Admin {
		err = errTokenAdmin
	}
	if err != nil {
		return nil, asError(err)
	}
	token, expires, err := s.tokens.create(req.Msg.Name, r, valid)
	return answered(&v1.NewTokenResponse{Token: token, Expires: expires.Unix()}, err)
}

func (s *service) ListTokens(context.Context, *connect.Request[v1.ListTokensRequest]) (*connect.Response[v1.ListTokensResponse], error) {
	s.tokens.mu.Lock()
	defer s.tokens.mu.Unlock()
	reply := &v1.ListTokensResponse{}
	for _, g := range slices.Concat(s.tokens.saved, s.tokens.sessions, s.tokens.secrets) {
		state := "valid"
		if slices.Contains(s.tokens.secrets, g) {
			state = "pending"
		}
		if over := (*denial)(nil); errors.As(g.check(s.tokens.now()), &over) {
			state = over.reason
		}
		reply.Tokens = append(reply.Tokens, &v1.Token{Name: g.Name, Rights: g.Rights.message(), Created: g.Created.Unix(), Expires: g.Expires.Unix(), State: state})
	}
	return connect.NewResponse(reply), nil
}

func (s *service) RevokeToken(_ context.Context, req *connect.Request[v1.RevokeTokenRequest]) (*connect.Response[v1.RevokeTokenResponse], error) {
	return answered(&v1.RevokeTokenResponse{}, s.tokens.revoke(req.Msg.Name))
}

func (s *service) NewSession(ctx context.Context, req *connect.Request[v1.NewSessionRequest]) (*connect.Response[v1.NewSessionResponse], error) {
	r, err := rights{Read: true, Admin: true}, error(nil)
	if req.Msg.Rights != nil {
		r, err = s.rights(ctx, req.Msg.Rights)
	}
	if err != nil {
		return nil, asError(err)
	}
	reply := new(v1.NewSessionResponse)
	if s.Page != nil {
		if reply.Page, err = s.Page(); err != nil {
			return nil, asError(err)
		}
	}
	reply.Name, reply.Secret = s.tokens.open(r)
	return connect.NewResponse(reply), nil
}

func (s *service) TradeSession(
	ctx context.Context, req *connect.Request[v1.TradeSessionRequest],
) (*connect.Response[v1.TradeSessionResponse], error) {
	session, token, err := s.tokens.trade(req.Msg.Secret)
	if err != nil {
		return nil, asError(err)
	}
	s.logCall(caller{session, ctx.Value(callerKey{}).(caller).request}, req.Spec().Procedure, nil)
	return connect.NewResponse(&v1.TradeSessionResponse{Token: token, Expires: session.Expires.Unix()}), nil
}
