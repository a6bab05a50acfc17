# The configuration of golangci-lint, which `make check` runs through .ci/lint.
# A nolint comment names its linter and gives a reason.
version: "2"

run:
  build-tags: [memcheck]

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
            - "${base-path}/internal/legacy/federation/**"
            - "${base-path}/internal/policy/**"
            - "${base-path}/internal/codec/**"
            - "!${base-path}/bitcoin/chain/**"
            - "!${base-path}/crypto/internal/memcheck/**"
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
            - github.com/frostfed/frostfed/internal/redact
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
            - github.com/frostfed/frostfed/internal/repeat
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
            - github.com/frostfed/frostfed/internal/repeat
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
        # These never fail.
        - crypto/rand.Read
        - (*math/rand/v2.ChaCha8).Read
        # Like Close, these end a stream or connection, and the caller can do nothing about an error.
        - (github.com/libp2p/go-libp2p/core/network.MuxedStream).Reset
        - (github.com/libp2p/go-libp2p/core/network.MuxedStream).ResetWithError
        - (github.com/libp2p/go-libp2p/core/network.Stream).ResetWithError
        - (github.com/libp2p/go-libp2p/core/network.Dialer).ClosePeer
        - (*net.TCPConn).SetLinger
    exhaustive:
      default-signifies-exhaustive: true
      ignore-types: ^(reflect|connectrpc\.com|google\.golang\.org|github\.com/btcsuite)
      ignore-constants: \.kinds$ # the number of kinds
    forbidigo:
      analyze-types: true
      forbid:
        - { pattern: ^time\.Sleep$, msg: wait for an event or a deadline }
    lll: # .ci/lint enables it for new and changed lines only
      line-length: 120
      tab-width: 4
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      # The checks of the staticcheck command. The QF checks are refactorings for editors, not findings.
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]
    usetesting:
      os-mkdir-temp: false # t.TempDir is too long for the path of a Unix socket

  exclusions:
    generated: strict
    presets: [std-error-handling] # Close and the like
    rules:
      # Tests ignore errors on purpose, compare errors by identity, and switch on the few cases that they set up.
      - path: _test\.go
        linters: [errcheck, errorlint]
      - path: (_test\.go$|^test/|/chaintest/)
        linters: [exhaustive]
      # These tests sleep on the virtual clock of testing/synctest, which takes no real time.
      - path: ^p2p/(hostile|lobby|seed)_test\.go
        linters: [forbidigo]
      # The old core is frozen and will be deleted, so its style stays as it is.
      - path: ^internal/legacy/federation/
        linters: [lll, errorlint, unconvert]
      # A struct tag cannot be wrapped.
      - source: '`[a-z]+:".*"`$'
        linters: [lll]

formatters:
  enable: [gofmt]
