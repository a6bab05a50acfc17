package commands

import (
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// forgery contains every way to draw blank space or overwrite a row, each preceded by a "<" so the test can find it.
const forgery = "<  <\u00a0\u3000< \u0301 < \ufe0f < \u1161 <\u2800<\u3164<\U0001d159<\u0301\u0301\u0301\u0301" +
	"<\n<\r<\t<\x1b[2J<\u202e<\u2028>"

// drawn matches any part of forgery that reached the screen intact. If there's no match, no terminal width can produce
// an empty row or a gap between columns.
var drawn = regexp.MustCompile(`<[\pZ\pM\x{1161}]{2,}[\pZ]<|<\pZ\pZ<|\pM{4}|<\n<|[\r\t\x1b` +
	"\u2800\u3164\U0001d159\u202e\u2028]")

// forge writes text into every string and bytes field of a message, recursively. In each oneof it picks the field at
// index choice, modulo the number of fields. It leaves alone fields that are already set or that the node fills in
// itself.
func forge[M proto.Message](message M, text string, choice int) M {
	const maxDepth = 4
	var fill func(m protoreflect.Message, depth int)
	fill = func(m protoreflect.Message, depth int) {
		for i := range m.Descriptor().Fields().Len() {
			f := m.Descriptor().Fields().Get(i)
			oneof := f.ContainingOneof()
			isOwn := f.Name() == "other" || f.Name() == "next_page_token"
			isChosen := oneof == nil || oneof.Fields().Get(choice%oneof.Fields().Len()) == f
			if m.Has(f) || f.IsMap() || isOwn || !isChosen {
				continue
			}

			value := protoreflect.ValueOfString("x/" + text) // prefixed with a collection, like a resource name
			if f.Kind() == protoreflect.BytesKind {
				value = protoreflect.ValueOfBytes([]byte(text))
			}
			isMessage := f.Message() != nil && depth < maxDepth
			switch {
			case isMessage && f.IsList():
				fill(m.Mutable(f).List().AppendMutable().Message(), depth+1)
			case isMessage:
				fill(m.Mutable(f).Message(), depth+1)
			case f.Kind() != protoreflect.StringKind && f.Kind() != protoreflect.BytesKind:
				// Not a text field.
			case f.IsList():
				m.Mutable(f).List().Append(value)
			default:
				m.Set(f, value)
			}
		}
	}
	fill(message.ProtoReflect(), 0)
	return message
}

// TestNoFieldDrawsOnAScreen checks that a proposer's text can't imitate or hide part of the screen. It checks rule
// signer-13 for every field of every kind of proposal and signing request.
func TestNoFieldDrawsOnAScreen(t *testing.T) {
	level.Need(t, level.CI)
	id := strings.Repeat("a", 64)
	dave := &pb.MemberRef{DisplayName: "dave"}
	const header = `\nkey +releases\nfrom +dave\n`
	const payloadKinds = 4
	proposalKinds := new(pb.Proposal).ProtoReflect().Descriptor().Oneofs().ByName("change").Fields().Len()

	for choice := range proposalKinds {
		proposal := forge(&pb.Proposal{
			Name:           "proposals/7",
			State:          pb.Proposal_STATE_OPEN,
			Author:         dave,
			AwaitsOperator: true,
		}, forgery, choice)
		request := forge(&pb.SigningRequest{
			Name:     "signingRequests/" + id,
			State:    pb.SigningRequest_STATE_OPEN,
			Key:      "keys/releases",
			Proposer: dave,
			Wait:     new(pb.Wait),
			Verdicts: []*pb.Verdict{{}},
		}, forgery, choice)
		request.EndTime = nil
		request.Preview.Warnings = nil
		question := `Approve this request from dave for key "releases"\? \[y/N\] \n`
		if choice/payloadKinds%2 == 1 { // Every other pass through the payload kinds has no preview.
			request.Preview = nil
			question = "can't show you"
		}

		payout := forge(new(pb.Payout), forgery, choice)
		member := responses{
			"GetProposal":          proposal,
			"RejectProposal":       proposal,
			"Approve":              proposal,
			"GetSigningRequest":    request,
			"CancelSigningRequest": request,
			"GetPayout":            payout,
			"GetPayment":           forge(new(pb.Payment), forgery, choice),
			"GetStatus":            forge(&pb.Status{StaleWarning: "the log is stalled"}, forgery, choice),
			"CheckHealth":          forge(new(pb.CheckHealthResponse), forgery, choice),
			"ListPayouts":          forge(new(pb.ListPayoutsResponse), forgery, choice),
			"ListProposals":        &pb.ListProposalsResponse{Proposals: []*pb.Proposal{proposal}},
			"ListSigningRequests": forge(
				&pb.ListSigningRequestsResponse{SigningRequests: []*pb.SigningRequest{request}}, forgery, choice),
		}

		// The proposer's text must not follow the ending, or it could scroll the ending off the screen.
		endings := map[string]string{
			"status":                            "",
			"proposal list":                     "",
			"sign list":                         "",
			"payout list":                       "",
			"payout show a":                     "",
			"payout cancel a":                   "",
			"proposal reject 7":                 "",
			"proposal show 7":                   `\) from dave\.\n`,
			"proposal approve 7 --override":     `\) from dave\? \[y/N\] \n`,
			"sign show " + id:                   header,
			"sign cancel " + id:                 header,
			"proposal approve " + id:            question,
			"proposal approve --override " + id: `from dave for key "releases"\? \[y/N\] \n`,
		}
		for line, ending := range endings {
			o := member.execute(t, "", line)
			screen := o.stdout + o.stderr
			if found := drawn.FindString(screen); found != "" {
				t.Fatalf("%s shows %+q:\n%q", line, found, screen)
			}
			if !regexp.MustCompile(`<[^<]*` + ending + `[^<]*$`).MatchString(screen) {
				t.Fatalf("%s does not show the proposer's text, and then %q:\n%s", line, ending, screen)
			}
		}
	}
}
