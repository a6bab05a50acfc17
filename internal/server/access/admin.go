package access

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"strings"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/logging"
)

const maxSigningKeys = 16

var (
	tokenName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,32}$`)
	keyName   = regexp.MustCompile(`^keys/[a-z0-9._/-]{1,64}$`)
)

// adminService implements AdminService. Its methods may return any error; see toStatus.
type adminService struct{ *Server }

func checkAccessLevel(access pb.AccessLevel) error {
	if access < read || access > admin {
		return invalid("access_level must be ACCESS_LEVEL_READ, ACCESS_LEVEL_PROPOSE, " +
			"ACCESS_LEVEL_APPROVE or ACCESS_LEVEL_ADMIN")
	}
	return nil
}

func (s adminService) CreateToken(_ context.Context, r *pb.CreateTokenRequest) (*pb.CreateTokenResponse, error) {
	if !tokenName.MatchString(r.Name) {
		return nil, invalid("invalid name %q: use 1 to 32 letters, digits or characters from \"._-\"", r.Name)
	}
	lifetime := r.GetTtl().AsDuration()
	if lifetime < time.Second || lifetime > maxTokenLifetime {
		return nil, invalid("token lifetime must be between one second and ten years")
	}
	if len(r.SigningKeys) > maxSigningKeys {
		return nil, invalid("a token can list at most %d keys", maxSigningKeys)
	}
	if err := checkAccessLevel(r.AccessLevel); err != nil {
		return nil, err
	}
	for _, key := range r.SigningKeys {
		if !keyName.MatchString(key) {
			return nil, invalid("%q is not a valid key name", key)
		}
	}

	token, secret, err := s.tokens.create(r.Name, r.AccessLevel, r.SigningKeys, lifetime)
	if err != nil {
		return nil, err
	}
	return &pb.CreateTokenResponse{Token: token, Secret: secret}, nil
}

func (s adminService) ListTokens(context.Context, *pb.ListTokensRequest) (*pb.ListTokensResponse, error) {
	return &pb.ListTokensResponse{Tokens: s.tokens.list()}, nil
}

func (s adminService) RevokeToken(ctx context.Context, r *pb.RevokeTokenRequest) (*pb.RevokeTokenResponse, error) {
	if r.Name == "" { // an empty credential would mean the operator's socket
		return nil, invalid("token name is required")
	}

	token, saveErr := s.tokens.revoke(r.Name)

	// If the token just revoked itself, ctx is already canceled.
	ctx = context.WithoutCancel(ctx)
	var unfinished []string
	if err := s.revoke(ctx, r.Name); err != nil {
		unfinished = append(unfinished, "its approvals haven't been withdrawn yet: "+err.Error())
	}
	if saveErr != nil {
		unfinished = append(unfinished, "it would work again after a restart: "+saveErr.Error())
	}
	if len(unfinished) > 0 {
		return nil, refuse(pb.ErrorInfo_REASON_OUTCOME_UNKNOWN, "retry revoking it until it succeeds",
			"token %q can't be used, but %s", r.Name, strings.Join(unfinished, "; and "))
	}

	if token == nil { // Approvals outlive forgotten credentials, such as sessions from before a restart.
		return nil, refuse(pb.ErrorInfo_REASON_NOT_FOUND, "list the tokens",
			"no token or session named %q; if one existed, its approvals have been withdrawn, "+
				"but after a restore you must manually reject any proposals it approved; "+
				"look through the open proposals and signing requests for anything that it left open", r.Name)
	}
	return &pb.RevokeTokenResponse{Token: token, LeftOpen: s.leftOpen(ctx, r.Name)}, nil
}

func (s adminService) CreateSession(_ context.Context, r *pb.CreateSessionRequest) (*pb.CreateSessionResponse, error) {
	if err := checkAccessLevel(r.AccessLevel); err != nil {
		return nil, err
	}
	if s.cfg.DashboardFiles == nil {
		return nil, invalidConfig(errors.New("this node has no dashboard"),
			"set DashboardFiles; see package server/dashboard")
	}

	url, fingerprint, err := s.openDashboard()
	if err != nil {
		return nil, invalidConfig(err, "check the dashboard address in the node's configuration")
	}
	name, secret := s.tokens.openSession(r.AccessLevel)
	return &pb.CreateSessionResponse{
		Name:                   name,
		DashboardUrl:           url,
		Secret:                 secret,
		CertificateFingerprint: fingerprint,
	}, nil
}

func (s adminService) RedeemSession(
	ctx context.Context, r *pb.RedeemSessionRequest,
) (*pb.RedeemSessionResponse, error) {
	session, token, err := s.tokens.redeem(r.Secret)
	if err != nil {
		return nil, err
	}

	// This call doesn't require a token, so only audit it if the one-time secret was valid. Otherwise, unauthenticated
	// callers could fill the log.
	request := ctx.Value(callerKey{}).(caller).request
	c := caller{grant: &grant{Name: session.Name}, request: request}
	e := newEntry(c, frostfedv1connect.AdminServiceRedeemSessionProcedure, nil)
	_ = s.audit.begin(e) // already logged, and the operator needs the session to pause from the dashboard
	s.audit.finish(e, nil, nil)
	return &pb.RedeemSessionResponse{Token: token, Session: session}, nil
}

func (s adminService) EndSession(ctx context.Context, _ *pb.EndSessionRequest) (*pb.EndSessionResponse, error) {
	c, ok := ctx.Value(callerKey{}).(caller)
	if !ok || !strings.HasPrefix(c.Name, sessionPrefix) {
		return nil, errNotSession
	}
	s.tokens.logOut(c.grant)

	// The guard doesn't audit calls that only need read access. A broken audit log must not prevent logging out.
	e := newEntry(c, frostfedv1connect.AdminServiceEndSessionProcedure, nil)
	_ = s.audit.begin(e) // already logged
	s.audit.finish(e, nil, nil)
	return new(pb.EndSessionResponse), nil
}

func (s adminService) Reload(ctx context.Context, request *pb.ReloadRequest) (*pb.ReloadResponse, error) {
	if s.cfg.Reload == nil {
		return nil, errUnsupported("reloading its configuration")
	}

	var applied, needsRestart []string
	err := logging.Catch(s.cfg.Log, "API.Reload", func() (err error) {
		// Remove the caller from the context, so that the hook's own calls to the member count as in-process calls.
		applied, needsRestart, err = s.cfg.Reload(context.WithValue(ctx, callerKey{}, nil), request.GetPreviewOnly())
		return err
	})
	if err != nil {
		return nil, invalidConfig(err, "fix the configuration and reload again")
	}
	return &pb.ReloadResponse{Applied: applied, NeedsRestart: needsRestart}, nil
}

func (s adminService) Stop(context.Context, *pb.StopRequest) (*pb.StopResponse, error) {
	if s.cfg.Stop == nil {
		return nil, errUnsupported("stopping on request")
	}
	go func() { // the hook may call Close, which waits for this call
		_ = logging.Catch(s.cfg.Log, "API.Stop", func() error { // already logged
			s.cfg.Stop()
			return nil
		})
	}()
	return new(pb.StopResponse), nil
}

func errUnsupported(what string) error {
	return refuse(pb.ErrorInfo_REASON_UNSUPPORTED, "use that application's own controls",
		"the application running this node does not support %s", what)
}

// invalidConfig reports a configuration problem, using err's own hint if it has one.
func invalidConfig(err error, otherwise string) error {
	text := strings.ReplaceAll(err.Error(), "\n", "; ")
	return refuse(pb.ErrorInfo_REASON_INVALID_CONFIG, cmp.Or(hint.Of(err), otherwise), "%s", text)
}
