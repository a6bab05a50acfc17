package api

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/frostfed/frostfed/api/client"
	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/test/alloc"
)

func listenTCP(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// fetch makes one request on a new connection. The headers are pairs of name and value.
func fetch(t *testing.T, method, url string, body []byte, headers ...string) (status int, response string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	res, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = res.Body.Close() }()
	all, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(all)
}

func TestCompressedRequestsAreNotInflated(t *testing.T) {
	m := newMember(t, nil)
	var bomb bytes.Buffer
	z := gzip.NewWriter(&bomb)
	if _, err := io.WriteString(z, `{"`+strings.Repeat("a", 900_000)+`":1}`); err != nil || z.Close() != nil {
		t.Fatal(err)
	}
	url, token := m.remote(), m.token("reader", &v1.Rights{Read: true})
	for procedure, authorization := range map[string]string{
		frostfedv1connect.MemberServiceTradeSessionProcedure: "",
		frostfedv1connect.MemberServiceGetStatusProcedure:    "Bearer " + token,
	} {
		alloc.Limit(t, bomb.Len(), 0, 256<<10, func() {
			_, body := fetch(t, http.MethodPost, url+procedure, bomb.Bytes(),
				"Content-Type", "application/json", "Content-Encoding", "gzip", "Authorization", authorization)
			if !strings.Contains(body, "unknown compression") {
				t.Errorf("%s answered %.200s, want a refusal of the compression", procedure, body)
			}
		})
	}
}

func TestErrorsDoNotEchoLongInput(t *testing.T) {
	m := newMember(t, nil)
	url, token := m.remote(), "Bearer "+m.token("payer", &v1.Rights{Pay: true})
	long := strings.Repeat("a", 1<<20)
	for _, kind := range []string{"application/json", "application/json; charset=utf-8"} {
		for body, want := range map[string]string{
			`{"` + long + `":1}`:        "unknown field",
			`{"dryRun":"` + long + `"}`: "invalid value",
			`{"listId":"` + long + `"}`: "not_found",
		} {
			_, got := fetch(t, http.MethodPost, url+frostfedv1connect.MemberServicePayProcedure, []byte(body),
				"Content-Type", kind, "Authorization", token)
			if len(got) > 4*maxErrorText || !strings.Contains(got, want) {
				t.Errorf("%.20s as %s: got %d bytes: %.100s; want a short error with %q",
					body, kind, len(got), got, want)
			}
		}
	}
}

func TestClientThatIsStillUploadingGetsItsRefusal(t *testing.T) {
	m := newMember(t, nil)
	c, err := net.Dial("tcp", strings.TrimPrefix(m.remote(), "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	_, _ = fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000\r\n\r\n%s",
		frostfedv1connect.MemberServicePayProcedure, make([]byte, 10_000)) // an error shows below
	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	if body, err := io.ReadAll(res.Body); err != nil || res.StatusCode != http.StatusUnauthorized || !json.Valid(body) {
		t.Errorf("got %s %q, %v; want a complete response with status 401", res.Status, body, err)
	}
}

// A repeated field would let two bytes of a request become an element of 16 bytes or more.
func TestLargeRequestsHaveNoRepeatedFields(t *testing.T) {
	var check func(protoreflect.MessageDescriptor)
	check = func(m protoreflect.MessageDescriptor) {
		for i := range m.Fields().Len() {
			if f := m.Fields().Get(i); f.IsList() || f.IsMap() {
				t.Errorf("%s is repeated, and part of a request that may be large", f.FullName())
			} else if f.Message() != nil {
				check(f.Message())
			}
		}
	}
	methods := v1.File_v1_frostfed_proto.Services().ByName("MemberService").Methods()
	for i := range methods.Len() {
		if largeBodies[procedure(methods.Get(i))] > 0 {
			check(methods.Get(i).Input())
		}
	}
}

func TestLargestInputsFitTheirLimits(t *testing.T) {
	for _, c := range []struct {
		what        string
		size, limit int
	}{
		{"a payout list", bitcoin.MaxListFile, listBody},
		{"a message", federation.MaxMessage, smallBody},
		{"a PSBT", bitcoin.MaxPSBT, maxRequest},
	} {
		if need := c.size*4/3 + 1024; need > c.limit {
			t.Errorf("%s takes %d bytes as JSON, and the limit is %d", c.what, need, c.limit)
		}
	}
	m := newMember(t, nil)
	m.newKey("main")
	target := client.Target{Address: m.remote(), Token: m.token("payer", &v1.Rights{Pay: true})}
	request := &v1.AddPayoutListRequest{File: &v1.PayoutFile{Name: "a.csv", Content: make([]byte, bitcoin.MaxListFile)}}
	overHTTP2 := frostfedv1connect.NewMemberServiceClient(
		&http.Client{Transport: bearer{h2c(), target.Token}}, target.Address, connect.WithGRPC())
	for _, c := range []frostfedv1connect.MemberServiceClient{dial(t, target), overHTTP2} {
		if _, err := c.AddPayoutList(t.Context(), ask(request)); connect.CodeOf(err) != connect.CodeInvalidArgument {
			t.Errorf("a file of the largest size, full of zeros: %.200v; want that it is read and found invalid", err)
		}
	}
}
