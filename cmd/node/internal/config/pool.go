package config

import (
	"fmt"
	"math"

	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/funds/pool/poolnode"
)

// Valid values for pool.source.
const (
	SourceNone    = "none"
	SourceCommand = "command"
	SourceHTTP    = "http"
)

// Pool configures this member's pool node, and where the pool's files are served.
type Pool struct {
	Source  string
	Command string
	URL     string

	Public string
}

// Node returns the source of miner weights, or nil if there is none. It doesn't contact the pool node.
func (p Pool) Node() (source poolnode.Source, err error) {
	switch p.Source {
	case SourceCommand:
		source = poolnode.Command(p.Command)
	case SourceHTTP:
		source, err = poolnode.HTTP(p.URL)
	}
	return source, err
}

// check validates the pool section. It also rejects keys that would be silently ignored.
func (p Pool) check(own funds.PoolConfig) error {
	problems := []error{checkRange("pool.max_accounts", own.MaxAccounts, 1, math.MaxInt32)}

	sources := []struct{ source, key, value string }{
		{SourceCommand, "pool.command", p.Command},
		{SourceHTTP, "pool.url", p.URL},
	}
	isKnown := p.Source == SourceNone
	for _, s := range sources {
		isChosen := p.Source == s.source
		if isChosen != (s.value != "") {
			err := fmt.Errorf("%s and pool.source = %q must be set together", s.key, s.source)
			problems = append(problems, hint.Add(err, "set both or neither"))
		}
		isKnown = isKnown || isChosen
	}

	if own.Dir == "" {
		problems = append(problems, hint.New("pool.public_dir is empty", `specify a directory, such as "public"`))
	}
	problems = append(problems, checkChoice("pool.source", p.Source, isKnown, "command, http or none"))
	return hint.Join(problems...)
}
