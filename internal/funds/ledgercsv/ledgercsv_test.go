package ledgercsv_test

import (
	"encoding/csv"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/funds/ledgercsv"
)

func write(t *testing.T, entries ...*pb.LedgerEntry) string {
	t.Helper()
	var out strings.Builder
	if err := ledgercsv.Write(&out, entries); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestAReversalKeepsItsNegativeAmounts(t *testing.T) {
	got := write(t, &pb.LedgerEntry{
		Number:    3,
		Account:   "treasury",
		Kind:      pb.LedgerEntry_KIND_PAYOUT,
		OutSat:    -150_000_001,
		FeeSat:    -200,
		Txid:      "ab",
		Height:    7,
		BlockTime: &timestamppb.Timestamp{Seconds: 86400},
		Reference: "week 47",
		Reversal:  true,
		Approvers: []*pb.MemberRef{{DisplayName: "alice"}, {DisplayName: "bob"}},
	})
	const want = "number,time,height,account,kind,in_btc,out_btc,fee_btc,reference,label,address,txid,approved_by," +
		"reversal,outpoint\n3,1970-01-02T00:00:00Z,7,treasury,payout,0.00000000,-1.50000001,-0.00000200,week 47,,," +
		"ab,alice bob,true,\n"
	if got != want {
		t.Errorf("the CSV is\n%s\nwant\n%s", got, want)
	}
}

func TestEachReceiptHasItsOwnLine(t *testing.T) {
	entry := &pb.LedgerEntry{Number: 3, Kind: pb.LedgerEntry_KIND_PAYOUT, OutSat: 3000, FeeSat: 900, Txid: "ab"}
	entry.Receipts = []*pb.Receipt{
		{Address: "first", AmountSat: 1000, Outpoint: "ab:2", FeeSat: 91},
		{Address: "second", AmountSat: 2000, Outpoint: "ab:0", FeeSat: 90},
	}

	_, got, _ := strings.Cut(write(t, entry), "\n")

	const want = "3,,0,,payout,0.00000000,0.00001000,0.00000091,,,first,ab,,false,ab:2\n" +
		"3,,0,,payout,0.00000000,0.00002000,0.00000090,,,second,ab,,false,ab:0\n"
	if got != want {
		t.Errorf("the lines are\n%s\nwant\n%s", got, want)
	}
	if got := ledgercsv.FeeShare(entry); got != 181 {
		t.Errorf("FeeShare = %d, want 181", got)
	}
}

func TestNoMemberCanPutAFormulaIntoTheLedger(t *testing.T) {
	for text, want := range map[string]string{
		"=1+1": "'=1+1", "+1": "'+1", "-1": "'-1", "@SUM(A1)": "'@SUM(A1)", "  =1": "  '=1", "a;=1": "a;'=1",
		`a,"=1`: `a,"'=1`, "\t=1": "\ufffd=1", "a\r\n=1": "a\ufffd\ufffd=1", "＝1": "'＝1", "week-47": "week-47",
		"\u00a0=1": "\u00a0'=1", "a;\u200b\u3000=1": "a;\u200b\u3000'=1", "\x1b\xff\u202e": "\ufffd\ufffd\ufffd",
	} {
		rows, err := csv.NewReader(strings.NewReader(write(t, &pb.LedgerEntry{
			Account: text, Reference: text, Label: text,
			Approvers: []*pb.MemberRef{{DisplayName: text}},
		}))).ReadAll()
		if err != nil || len(rows) != 2 {
			t.Fatalf("the text %q gives the rows %q and the error %v, want two rows", text, rows, err)
		}
		for _, column := range []int{3, 8, 9, 12} {
			if got := rows[1][column]; got != want {
				t.Errorf("%s is %q for the text %q, want %q", rows[0][column], got, text, want)
			}
		}
	}
}
