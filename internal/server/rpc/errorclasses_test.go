package rpc

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

func TestErrorsThatNeedDifferentReactionsHaveDifferentReasons(t *testing.T) {
	tests := []struct {
		err  error
		want pb.ErrorInfo_Reason
	}{
		{member.ErrClosed, pb.ErrorInfo_REASON_STOPPED},
		{member.ErrCloned, pb.ErrorInfo_REASON_HALTED},
		{signer.ErrLimit, pb.ErrorInfo_REASON_BUSY},
		{keys.ErrLimit, pb.ErrorInfo_REASON_LIMIT_REACHED},
		{signer.ErrPaused, pb.ErrorInfo_REASON_PAUSED},
		{signer.ErrAnswered, pb.ErrorInfo_REASON_ALREADY_REFUSED},
		{member.ErrNotPaused, pb.ErrorInfo_REASON_REJECTED},
		{member.ErrCanceling, pb.ErrorInfo_REASON_REJECTED},
		{member.ErrWeakens, pb.ErrorInfo_REASON_WEAKENS_FEDERATION},
		{member.ErrRefused, pb.ErrorInfo_REASON_NOT_APPROVED},
		{member.ErrNoResult, pb.ErrorInfo_REASON_NO_RESULT},
		{member.ErrObjection, pb.ErrorInfo_REASON_POLICY},
		{module.Decided(keys.ErrExists), pb.ErrorInfo_REASON_NAME_TAKEN},
		{&member.UnknownOutcomeError{Err: member.ErrClosed}, pb.ErrorInfo_REASON_OUTCOME_UNKNOWN},
		{errors.New("a surprise"), pb.ErrorInfo_REASON_INTERNAL},
	}
	for _, test := range tests {
		status := SigningClasses.ToStatus(t.Context(), test.err)

		if got := client.ErrorInfo(status).GetReason(); got != test.want {
			t.Errorf("%q has %v, want %v", test.err, got, test.want)
		}
		if got, _ := errors.AsType[*connect.Error](status); got.Message() != test.err.Error() {
			t.Errorf("the message is %q, want %q without a hint", got.Message(), test.err)
		}
	}
}

// An unclassified error is reported as a bug in the node, so every new module error needs a class. This test reads both
// tables.
func TestEveryModuleErrorHasAClass(t *testing.T) {
	neverReturned := []string{"keys.ErrSender", "wallet.ErrUnknownOwner"} // these are about other members and modules
	declaration := regexp.MustCompile(`(?m)^(?:var |\t)(Err[A-Z]\w*) += `)
	const fundsTable = "../../funds/service/errorclasses.go"
	tableByPattern := map[string]string{
		"../../modules/*/*.go":            "errorclasses.go",
		"../../funds/modules/*/*.go":      fundsTable,
		"../../funds/pool/poolstate/*.go": fundsTable,
	}

	tableByPath := make(map[string]string)
	for pattern, table := range tableByPattern {
		matches := must.Get(filepath.Glob(pattern))
		if len(matches) == 0 {
			t.Errorf("no files match %s", pattern)
		}
		for _, path := range matches {
			tableByPath[path] = table
		}
	}

	count := 0
	for path, table := range tableByPath {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		listed := must.Get(os.ReadFile(table))
		for _, match := range declaration.FindAllSubmatch(must.Get(os.ReadFile(path)), -1) {
			count++
			name := filepath.Base(filepath.Dir(path)) + "." + string(match[1])
			isListed := regexp.MustCompile(regexp.QuoteMeta(name) + `\b`).Match(listed)
			if !isListed && !slices.Contains(neverReturned, name) {
				t.Errorf("%s is missing from %s", name, table)
			}
		}
	}
	if count < 50 {
		t.Errorf("found %d errors, want at least 50", count)
	}
}

func TestErrorsDoNotEchoLongInput(t *testing.T) {
	err := SigningClasses.ToStatus(t.Context(), Invalid("%s", strings.Repeat("\x1b", 1<<20)))
	if text := err.Error(); len(text) > 4096 || strings.Contains(text, "\x1b") {
		t.Errorf("the error has %d bytes and begins with %.40q, want a short and printable text", len(text), text)
	}
}
