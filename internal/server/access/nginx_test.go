package access

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/testutil/docblock"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/nginx"
)

// startNginx runs nginx in front of a server, using the configuration from the guide. It returns the address where
// nginx serves member.localhost and api.localhost.
func (f *fixture) startNginx(dashboardURL string) (address string) {
	t := f.t
	cert := f.newCertificate("nginx")
	wantOK(t, "creating a certificate", errorOf(cert.load()))
	address = kit.FreeAddress(t)
	servers := strings.NewReplacer(
		"```nginx", "", "```", "", "/etc/ssl/example.org.crt", cert.certFile, "/etc/ssl/example.org.key", cert.keyFile,
		"example.org", "localhost", "443", address, "/etc/ssl/frostfed.crt", f.cfg.path(CertFile),
		"https://127.0.0.1:9472", f.apiURL, "https://127.0.0.1:9473", strings.TrimSuffix(dashboardURL, "/"),
	).Replace(docblock.Read(t, "../../../docs/operations/service.md", "nginx"))
	nginx.Start(t, address, servers)
	return address
}

// A browser connects to a fixed address and sends the headers that a page from the given origin would.
type browser struct{ address, origin, token string }

func (b browser) Do(r *http.Request) (*http.Response, error) {
	r.Header.Set("Authorization", "Bearer "+b.token)
	r.Header.Set("Origin", b.origin)
	r.Header.Set("Sec-Fetch-Site", "cross-site")
	if b.origin == r.URL.Scheme+"://"+r.URL.Host {
		r.Header.Set("Sec-Fetch-Site", "same-origin")
	}
	return (&http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			return net.Dial("tcp", b.address)
		},
	}).RoundTrip(r)
}

func (b browser) client(url string) *client.Client {
	return &client.Client{
		MemberServiceClient: frostfedv1connect.NewMemberServiceClient(b, url, connect.WithProtoJSON()),
		FundsServiceClient:  frostfedv1connect.NewFundsServiceClient(b, url, connect.WithProtoJSON()),
		AdminServiceClient:  frostfedv1connect.NewAdminServiceClient(b, url, connect.WithProtoJSON()),
	}
}

func TestDashboardAndAPIWorkBehindNginx(t *testing.T) {
	level.Need(t, level.CI)
	const dashboard, api = "https://member.localhost", "https://api.localhost"
	f := start(t, func(c *Config) { c.Dashboard = "127.0.0.1:0" })
	opened := f.session(admin)
	address := f.startNginx(opened.DashboardUrl)

	redeem := &pb.RedeemSessionRequest{Secret: opened.Secret}
	visitor := browser{address: address, origin: dashboard}
	session, err := visitor.client(dashboard).RedeemSession(t.Context(), redeem)
	if err != nil {
		t.Fatal(err)
	}

	otherSite := browser{address: address, origin: api, token: session.Token}
	wantRefusal(t, "another site", status(t, otherSite.client(dashboard)), wrongSite, "")

	operator := browser{address: address, origin: dashboard, token: session.Token}
	end := openStream(t, operator.client(dashboard)) // an event gets through while the stream is open
	wantOK(t, "RevokeToken", errorOf(f.operator.RevokeToken(t.Context(), &pb.RevokeTokenRequest{Name: opened.Name})))
	wantRefusal(t, "the stream", end(), badToken, "revoked")

	psbt := &pb.SigningRequest_Psbt_{Psbt: &pb.SigningRequest_Psbt{Psbt: make([]byte, signer.MaxOpenBytes)}}
	request := &pb.CreateSigningRequestRequest{SigningRequest: &pb.SigningRequest{Payload: psbt}}
	shop := browser{address: address, origin: api, token: f.token("shop", propose)}
	_, err = shop.client(api).CreateSigningRequest(t.Context(), request)
	if connect.CodeOf(err) != connect.CodeUnimplemented {
		t.Errorf("the largest signing request: %.200v, want it to reach the member", err)
	}
}
