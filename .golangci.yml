# Configuration for golangci-lint, which `make check` runs via .ci/lint.
# Every nolint comment must specify the linter and give a reason.
version: "2"

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

linters:
  default: none
  enable:
    - errcheck
    - errorlint
    - exhaustive
    - forbidigo
    - gocognit
    - gocritic
    - govet
    - lll
    - nakedret
    - nestif
    - nolintlint
    - staticcheck
    - unconvert
    - unused
    - usetesting

  settings:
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
        # Like Close, these end a stream or connection, and the caller can't do anything about an error.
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
    gocognit:
      min-complexity: 25
    gocritic:
      disable-all: true
      enabled-checks: [initClause]
    lll:
      line-length: 120
      tab-width: 4
    nakedret:
      max-func-lines: 0
    nestif:
      min-complexity: 5
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      # The same checks as the staticcheck command. QF checks are editor refactorings, not findings.
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]
    usetesting:
      os-mkdir-temp: false # t.TempDir paths are too long for Unix sockets

  exclusions:
    generated: strict
    presets: [std-error-handling] # Close and the like
    rules:
      # Tests ignore errors on purpose, compare errors by identity, and switch on only the cases they set up.
      - path: _test\.go
        linters: [errcheck, errorlint]
      - path: (_test\.go$|^test/|^internal/(sim|testutil)/|/chaintest/)
        linters: [exhaustive]
      # Tests are easier to read as a single function, even a long one.
      - path: (_test\.go$|^test/|^internal/(sim|testutil)/|/chaintest/)
        linters: [gocognit]
      # These tests sleep on testing/synctest's virtual clock, which takes no real time.
      - path: ^p2p/(hostile|lobby|seed)_test\.go
        linters: [forbidigo]
      # Struct tags can't be wrapped.
      - source: '`[a-z]+:".*"`$'
        linters: [lll]

formatters:
  enable: [gofmt]
