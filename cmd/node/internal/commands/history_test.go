package commands

import (
	"encoding/csv"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// Adjacent ranges must have every entry exactly once, even if it has no time or block times go backward.
func TestHistoryExportsADateRange(t *testing.T) {
	times := []string{
		"2020-01-31 23:59:59", "", "2020-02-01 00:00:00", "2020-01-31 23:30:00", "2020-03-01 00:00:00", "",
	}
	var entries []*pb.LedgerEntry
	for i, text := range times {
		entry := &pb.LedgerEntry{Kind: pb.LedgerEntry_KIND_DEPOSIT, Outpoint: string(rune('a' + i))}
		if text != "" {
			entry.BlockTime = timestamppb.New(must.Get(time.Parse(time.DateTime, text)))
		}
		entries = append(entries, entry)
	}
	r := responses{"ListLedgerEntries": &pb.ListLedgerEntriesResponse{LedgerEntries: entries}}
	history := "wallet history --csv --api " + r.serve(t, func(string, *http.Request) {}) + " "

	tests := map[string]string{
		"":                                  "abcdef",
		"--to 2020-01-31":                   "ad",
		"--from 2020-02-01 --to 2020-02-29": "bc",
		"--from 2020-03-01 --to 2020-03-01": "e",
		"--from 2020-03-02":                 "f",
		"--to 2019-12-31":                   "",
	}
	for flags, want := range tests {
		result := execute(t, "", "", strings.Fields(history+flags)...)
		result.want(t, cli.ExitOK)

		var got string
		for _, row := range must.Get(csv.NewReader(strings.NewReader(result.stdout)).ReadAll())[1:] {
			got += row[len(row)-1]
		}
		if got != want {
			t.Errorf("with %q, the outpoints are %q, want %q", flags, got, want)
		}
	}

	for _, flags := range []string{"--from 01/02/2020", "--to 2020-02-30", "--from 2020-02-02 --to 2020-02-01"} {
		execute(t, "", "", strings.Fields(history+flags)...).want(t, cli.ExitUsage)
	}
}
