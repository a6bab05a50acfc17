# The configuration of golangci-lint, which `make check` runs through .ci/lint.
# A nolint comment names its linter and gives a reason.
version: "2"

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

linters:
  default: none
  enable:
    - depguard
    - errcheck
    - errorlint
    - exhaustive
    - forbidigo
    - govet
    - nolintlint
    - staticcheck
    - unconvert
    - unused
    - usetesting

  settings:
    depguard:
      rules:
        # The core is deterministic: it takes time and randomness as arguments, and has no goroutines.
        pure:
          files:
            - "${base-path}/crypto/**"
            - "${base-path}/protocols/**"
            - "${base-path}/pool/**"
            - "${base-path}/bitcoin/**"
            - "${base-path}/internal/federation/**"
            - "${base-path}/internal/policy/**"
            - "${base-path}/internal/codec/**"
            - "!${base-path}/bitcoin/chain/**"
            - "!$test"
          deny:
            - { pkg: time, desc: time comes as protocols.Time }
            - { pkg: math/rand, desc: randomness comes as an io.Reader }
            - { pkg: crypto/rand, desc: randomness comes as an io.Reader }
            - { pkg: os, desc: the core does no I/O }
            - { pkg: net, desc: the core does no I/O }
            - { pkg: log, desc: the core does no I/O }
            - { pkg: github.com/libp2p, desc: the core does no I/O }
            - { pkg: go.etcd.io/bbolt, desc: the core does no I/O }
            - { pkg: sync, desc: one goroutine drives the core }
            - { pkg: context, desc: one goroutine drives the core }
            - { pkg: github.com/frostfed/frostfed/p2p, desc: the shell imports the core }
            - { pkg: github.com/frostfed/frostfed/api, desc: the shell imports the core }
            - { pkg: github.com/frostfed/frostfed/bitcoin/chain, desc: the shell imports the core }
        # Imports go one way: cmd -> internal -> protocols, pool -> bitcoin -> crypto. Each rule below lists the
        # packages of this module that a layer may import.
        crypto:
          files:
            - "${base-path}/crypto/**"
            - "!$test"
          list-mode: lax
          allow:
            - github.com/frostfed/frostfed/crypto
            - github.com/frostfed/frostfed/internal/codec
            - github.com/frostfed/frostfed/internal/hint
          deny:
            - { pkg: github.com/frostfed/frostfed/, desc: this import goes against the order of the layers }
        bitcoin:
          files:
            - "${base-path}/bitcoin/**"
            - "!$test"
          list-mode: lax
          allow:
            - github.com/frostfed/frostfed/bitcoin
            - github.com/frostfed/frostfed/crypto
            - github.com/frostfed/frostfed/internal/codec
            - github.com/frostfed/frostfed/internal/hint
          deny:
            - { pkg: github.com/frostfed/frostfed/, desc: this import goes against the order of the layers }
        pool:
          files:
            - "${base-path}/pool/**"
            - "!$test"
          list-mode: lax
          allow:
            - github.com/frostfed/frostfed/pool
            - github.com/frostfed/frostfed/bitcoin
            - github.com/frostfed/frostfed/crypto
            - github.com/frostfed/frostfed/internal/codec
            - github.com/frostfed/frostfed/internal/hint
          deny:
            - { pkg: github.com/frostfed/frostfed/, desc: this import goes against the order of the layers }
        policy:
          files:
            - "${base-path}/internal/policy/**"
            - "!$test"
          list-mode: lax
          allow:
            - github.com/frostfed/frostfed/bitcoin
            - github.com/frostfed/frostfed/crypto
            - github.com/frostfed/frostfed/internal/codec
            - github.com/frostfed/frostfed/internal/hint
          deny:
            - { pkg: github.com/frostfed/frostfed/, desc: this import goes against the order of the layers }
        # TestImportDirection also keeps the protocols from importing each other.
        protocols:
          files:
            - "${base-path}/protocols/**"
            - "!$test"
          list-mode: lax
          allow:
            - github.com/frostfed/frostfed/protocols
            - github.com/frostfed/frostfed/bitcoin
            - github.com/frostfed/frostfed/crypto
            - github.com/frostfed/frostfed/internal/codec
            - github.com/frostfed/frostfed/internal/hint
          deny:
            - { pkg: github.com/frostfed/frostfed/, desc: this import goes against the order of the layers }
        p2p:
          files:
            - "${base-path}/p2p/**"
            - "!$test"
          list-mode: lax
          allow:
            - github.com/frostfed/frostfed/p2p
            - github.com/frostfed/frostfed/protocols$
            - github.com/frostfed/frostfed/internal/codec
            - github.com/frostfed/frostfed/internal/hint
          deny:
            - { pkg: github.com/frostfed/frostfed/, desc: this import goes against the order of the layers }
        api:
          files:
            - "${base-path}/api/**"
            - "!$test"
          list-mode: lax
          allow:
            - github.com/frostfed/frostfed/api
            - github.com/frostfed/frostfed/internal/codec
            - github.com/frostfed/frostfed/internal/hint
          deny:
            - { pkg: github.com/frostfed/frostfed/, desc: this import goes against the order of the layers }
    errcheck:
      exclude-functions:
        - fmt.Fprintf
        - fmt.Fprintln
        - fmt.Fprint
        - (*bytes.Buffer).Write
        - (*strings.Builder).WriteString
        - crypto/rand.Read # never fails
    exhaustive:
      default-signifies-exhaustive: true
    forbidigo:
      analyze-types: true
      forbid:
        - { pattern: ^time\.Sleep$, msg: wait for an event or a deadline }
        - { pattern: ^time\.Now$, msg: the core takes time as an argument }
        - { pattern: ^rand\., pkg: ^math/rand, msg: randomness is crypto/rand or an io.Reader }
    lll: # .ci/lint enables it for new and changed lines only
      line-length: 120
      tab-width: 4
    nolintlint:
      require-explanation: true
      require-specific: true

  exclusions:
    generated: strict
    presets: [std-error-handling] # Close and the like
    rules:
      # The shell owns the clock; the core cannot import time at all (pure, above).
      - path: ^(p2p|internal|cmd|bitcoin/chain|test|examples|deploy)/
        linters: [forbidigo]
        text: time\.Now
      - path: _test\.go
        linters: [forbidigo]
        text: (time\.Now|rand\.)
      - path: _test\.go
        linters: [errcheck]
      # The old core is frozen and will be deleted.
      - path: ^internal/federation/
        linters: [lll]
      # A struct tag cannot be wrapped.
      - source: '`[a-z]+:".*"`$'
        linters: [lll]

formatters:
  enable: [gofmt]
