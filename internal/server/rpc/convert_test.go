package rpc

import (
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
)

func TestResponsesLoseOnlyControlsAndInvalidUTF8(t *testing.T) {
	const plain = "a\u00a0\u3000\u200c\ue000\U000e0067"
	returned := map[string]string{
		plain:                plain,
		"\x1b[2J\u009b\r\n":  "\ufffd[2J\ufffd\ufffd\ufffd",
		"\u202e\u2066\u2028": "\ufffd\ufffd\ufffd",
		"\xff\xc2":           "\ufffd\ufffd",
	}
	for text, want := range returned {
		p := &pb.Proposal{Author: &pb.MemberRef{DisplayName: text}, Preview: &pb.Preview{Warnings: []string{text}}}

		MakePrintable(p.ProtoReflect())

		if p.Author.DisplayName != want || p.Preview.Warnings[0] != want {
			t.Errorf("%+q became %+q and %+q, want %+q", text, p.Author.DisplayName, p.Preview.Warnings[0], want)
		}
	}
}
