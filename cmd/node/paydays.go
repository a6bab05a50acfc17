package main

import (
	"io"

	"github.com/spf13/cobra"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/protocols"
)

func (a *app) poolPaydaysCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "paydays",
		Short: "List the transactions that paid the miners",
		Long: `List the transactions that paid the miners, the newest first. One without a block is not
confirmed yet. Fees are missing where this member was away on that day.

JSON: ListPaydaysResponse of the API.`,
		Example: "  frostfed pool paydays",
		RunE: asking(a, client.ListPaydays, &v1.ListPaydaysRequest{}, func(w io.Writer, res *v1.ListPaydaysResponse) {
			table(w, "BLOCK MINERS AMOUNT FEES TXID", protocols.Map(res.Paydays, func(p *v1.PoolPayday) []string {
				return []string{unlessZero(p.Height, count), count(p.Miners), amount(p.Amount), unlessZero(p.Fee, amount), p.Txid}
			}))
		}),
	}
}
