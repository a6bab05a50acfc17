package rescue

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/rescue"
)

// messageFlags specifies a message and the application key to sign it with. Both are empty when rescuing funds.
type messageFlags struct{ key, file string }

func (m *messageFlags) add(cmd *cobra.Command) {
	cmd.Flags().Var(cli.Keys.IDFlag(&m.key), "key", "`NAME` of the application key to sign --message with")
	cmd.Flags().StringVar(&m.file, "message", "", "sign the contents of `FILE` instead of transactions")
}

func (m *messageFlags) isSet() bool { return *m != messageFlags{} }

func (m *messageFlags) read(federation *rescue.Federation) (*rescue.Key, []byte, error) {
	if m.key == "" || m.file == "" {
		return nil, nil, cli.Usage(errors.New("--key and --message must be used together"), "pass both")
	}
	key, err := federation.KeyNamed(m.key)
	if err != nil {
		return nil, nil, err
	}
	message, err := durable.Read(m.file, rescue.MaxMessage)
	return key, message, err
}

// check rejects jobs that sign anything other than the message given in the flags. If the flags are empty, it rejects
// all message jobs. A message can't be decoded for review, so each signer must supply their own copy (spec rescue-7).
func (m *messageFlags) check(federation *rescue.Federation, jobs []*rescue.Job) error {
	for _, j := range jobs {
		isExpected := !j.Plan.IsMessage()
		if m.isSet() {
			key, message, err := m.read(federation)
			if err != nil {
				return err
			}
			isExpected = j.Plan.IsMessage() && j.Keys[0] == key && bytes.Equal(j.Plan.Message, message)
		}
		if !isExpected {
			return cli.Hinted(fmt.Errorf("%s does not match your --key and --message", j.Name),
				"pass both flags if you meant to sign a message; otherwise do not sign, and call the planner")
		}
	}
	return nil
}

// planMessage writes a plan for signing a message to a new directory.
func (r *rescuer) planMessage(m *messageFlags, operators []string, dir string) error {
	federation, err := r.readFederation()
	if err != nil {
		return err
	}
	key, message, err := m.read(federation)
	if err != nil {
		return err
	}
	job, err := federation.NewMessagePlan(operators, key, message)
	if err != nil {
		return err
	}
	// A message has no fee, so there's no need to allow a high one.
	return r.createPlans(federation, &rescue.Sweep{Jobs: []*rescue.Job{job}}, false, dir)
}
