# Development commands. Run `make help` to list them. CI runs .ci/run.
MINUTES ?= 30
TIME    ?= 30s
SIZES   ?= 4,16,31,100

.PHONY: help check long sim model timing fuzz performance wan bench gen package release

help: ## show this list
	@awk -F ':.*## ' '/^[a-z0-9]+:.*## / { printf "%-11s %s\n", $$1, $$2 }' Makefile

check: ## run golangci-lint on every module: formatting, vet, staticcheck, unused code, 120 columns
	.ci/lint
	go vet -tags=release ./cmd/node/...

long: ## run the long tests: fresh seeds, large committees, mutants, the soak test and fuzzing
	.ci/run long

sim: ## simulate federations with fresh seeds: make sim MINUTES=30
	.ci/seeds $(MINUTES)

model: ## check the broadcast and consensus models; needs spin, a C compiler and Z3 for Python
	FROSTFED_TEST=long go test ./test/model -count=1 -timeout=60m -v

timing: ## test that multiplication by a secret runs in constant time; needs an idle machine
	go test ./crypto/internal/secp -run TestTiming -timing=100000 -timeout=0 -v

fuzz: ## run each fuzz target: make fuzz TIME=30s
	.ci/fuzz $(TIME)

performance: ## regenerate the plot and comparison in docs/performance.md; needs Linux, cargo and an idle machine
	cd test/bench && go run ./cmd/compare -rounds 5 > ../../docs/performance/peers.txt
	GOGC=400 GOMEMLIMIT=8GiB go test ./internal/sim -run '^$$' -bench Scale -benchtime 1x -timeout 0 -members $(SIZES) \
		| tee docs/performance/scale.txt
	GOGC=400 GOMEMLIMIT=8GiB go test ./internal/sim -run '^$$' -bench SpoiledSessions -benchtime 1x -timeout 0 \
		-members $(SIZES) | tee docs/performance/spoiled.txt
	cd test/lab/plot && go run . ../../../docs

wan: ## measure real daemons with 100 ms round trips: make wan WAN='-cases life -sizes 31'; needs Linux
	cd test/e2e/wan && go test -run TestMeasure -timeout=0 -measure $(WAN)

bench: ## benchmark the cryptography and protocols
	go test -run='^$$' -bench=. -benchmem ./crypto/... ./protocols/... ./internal/protocols/...

gen: ## regenerate the API code
	go generate ./api

package: ## build a development version of the package and image in dist/, from any commit; needs network
	deploy/release --dev

release: ## build HEAD's binaries, packages, images and checksums in dist/, twice, and compare; needs network
	deploy/release
