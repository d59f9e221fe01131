# make          builds bin/hactl
# make demo     shows hactl on nodes on this machine; with DATASTORE=sqlite, a small cluster
# make test     needs only Go; make check, e2e and soak need root (see e2e/README.md)
SHELL := /bin/bash
.DEFAULT_GOAL := build
.PHONY: build dist compat test verify unit check lint sweeps race root host e2e hurried soak fuzz demo picture bench bench-limits chaos golden help
.NOTPARALLEL:

GO      ?= go
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null)
LDFLAGS := -s -w -X github.com/hactl/hactl/cmd.version=$(VERSION)
# Leaves out the pages of gRPC that show its calls, because hactl serves no pages.
TAGS    := grpcnotrace
TOOL    := $(GO) tool -modfile=e2e/toolchain/go.mod
LOGS    := $(CURDIR)/logs
PAIRS   ?= 5
BENCH   ?=
FAULTS  ?= 200
SEED    ?= 1
FROM    ?= 1
SLOW    ?= true
DATASTORE ?= etcd
FUZZTIME ?= 60s
FUZZERS ?= 2
BEGAN   := $(shell date +%s)
RUN     ?=
SKIP    ?=
SHARD   ?=
FAILED  ?=
SINCE   ?=
DIST    ?= dist
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
# The architectures of hosts that cannot run bin/hactl, which finds their builds beside itself.
PLATFORM := $(shell $(GO) env GOOS GOARCH)
NODES   ?= $(if $(filter linux,$(PLATFORM)),$(filter-out $(PLATFORM),amd64),amd64 arm64)
E2E_TAGS := $(TAGS),e2e
ALL_TAGS := $(E2E_TAGS),soak,root
# The tests of package e2e that are left to make soak, as A|B|C.
SHARDED = $(shell awk '$$2 == "./e2e"' e2e/shards.txt | grep -oE 'Test[[:alnum:]_]+' | paste -sd '|' -)

# One build configuration for all targets, so that they share compiled packages.
export CGO_ENABLED := 0
export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath -tags=$(TAGS)
# With less garbage collection, compilers need a sixth less time.
QUICK   := GOGC=$${GOGC:-400}
# The race detector would spend most of its time in the inner loops of scrypt and the YAML parsers.
# It therefore misses what yaml/v3 writes into a value, but not what sigs.k8s.io/yaml does.
RACE    := -race -gcflags=golang.org/x/crypto/scrypt=-race=false -gcflags=go.yaml.in/yaml/...=-race=false

help: ## show this help
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 14

build: ## build bin/hactl, and bin/hactl-linux-ARCH for hosts that cannot run it; NODES=arm64 chooses those
	@$(QUICK) $(GO) build -ldflags '$(LDFLAGS)' -o bin/hactl ./cmd/hactl
	@rm -f bin/hactl-linux-*
	@set -e; for arch in $(NODES); do \
		$(QUICK) GOOS=linux GOARCH=$$arch $(GO) build -ldflags '$(LDFLAGS)' -o bin/hactl-linux-$$arch ./cmd/hactl; done

dist: ## build archives, packages, SBOMs and checksums in dist/; PLATFORMS=linux/amd64 builds only one
	@$(QUICK) GOOS= GOARCH= $(GO) run ./cmd/internal/dist -version '$(VERSION)' -out '$(DIST)' $(PLATFORMS)

test: verify unit ## format, vet, unit and golden tests; needs no root

verify:
	@out=$$("$$($(GO) env GOROOT)/bin/gofmt" -l .) && [ -z "$$out" ] || { echo "not gofmt-ed:"; echo "$$out"; exit 1; }
	@echo "vet"; $(QUICK) $(GO) vet -tags $(ALL_TAGS) ./...

unit:
	@$(QUICK) $(GO) test -short -vet=off -timeout 20m ./...

check: root compat lint sweeps race ## compatibility, staticcheck, full sweeps, race detector, tests that need root; needs a C compiler

# The packages of which -short takes only a sample.
sweeps:
	@$(QUICK) $(GO) test -vet=off -timeout 20m $$(grep -rl 'testing\.Short()' --include='*_test.go' */ | xargs -n1 dirname | sort -u | sed 's|^|./|')

root:
	@[ "$$(id -u)" = 0 ] || { echo "this target needs root: use sudo, or run make test"; exit 1; }

compat: ## check that everything in the release still works; needs git history, but no root
	@$(QUICK) $(GO) test -vet=off -run '^Test(Released|Schema)|^TestScripts$$/^released$$' \
		./app ./app/cluster ./cmd ./cmd/config ./cmd/render ./config/kubeadm ./phases/prepare
	@echo "apidiff"; $(QUICK) $(GO) run ./e2e/internal/apicheck

lint:
	@echo "go.mod";      $(GO) mod tidy -diff
	@echo "vet of make e2e"; $(GO) vet -tags $(E2E_TAGS) ./e2e
	@echo "staticcheck"; $(TOOL) staticcheck -tags $(ALL_TAGS) ./...

race: root
	@mkdir -p $(LOGS)
	@$(QUICK) $(TOOL) gotestsum --jsonfile $(LOGS)/check.json --raw-command -- \
		env CGO_ENABLED=1 $(GO) test -json $(RACE) -short -vet=off -tags $(TAGS),root -timeout 30m ./...
	@$(GO) run ./e2e/internal/tiers skips $(LOGS)/check.json

host:
	@$(GO) run ./e2e/lab check

# Everything is built first, so that no compiler competes with a cluster.
e2e: host build ## the shared clusters, on real nodes; RUN=TestClusterUpgrade runs one test, and SKIP= omits one
	@mkdir -p $(LOGS)
	@set -e; HACTL_KUBEADM=$$($(GO) run ./e2e/lab build --kubeadm $(if $(RUN),,--extras)); export HACTL_KUBEADM; \
	$(if $(RUN),,$(GO) test -vet=off -tags $(E2E_TAGS) ./config/kubeadm;) \
	$(TOOL) gotestsum --format testname --jsonfile $(LOGS)/e2e.json -- -vet=off -count=1 -timeout 2h -parallel 2 \
		$(if $(RUN),-tags $(ALL_TAGS) -run '^$(RUN)$$',-tags $(E2E_TAGS) -skip '^($(SHARDED)$(if $(SKIP),|$(SKIP)))$$') ./e2e
	@grep -q '"Action":"run"' $(LOGS)/e2e.json || { echo "there is no test $(RUN)"; exit 1; }

# With this build, the trial of a new API server takes 10 s instead of 35 s.
hurried:
	@$(QUICK) $(GO) build -ldflags '$(LDFLAGS) -X github.com/hactl/hactl/phases/shared/restart.hurried=yes' -o bin/hurried/hactl ./cmd/hactl

soak: $(if $(SHARD),host build hurried) ## one SHARD of the long tests, or what FAILED=1 of it; without SHARD, list them; SINCE=main lists those that your changes touch
	@HACTL_BINARY=../bin/hurried/hactl $(GO) run ./e2e/internal/tiers $(if $(SHARD),$(if $(FAILED),failed,soak) $(SHARD),$(if $(SINCE),touched '$(SINCE)',soak))

# fuzztest.Within fails a target whose input allocates more than 256 MiB.
fuzz: ## run each fuzz target for FUZZTIME=60s with 256 MiB of memory
	@set -e; grep -r --include='*_test.go' -oE '^func Fuzz[A-Za-z]+' */ | sed 's/:func / /' | while read -r file target; do \
		echo "$$target of $$(dirname $$file)"; \
		$(GO) test -exec 'env GOMEMLIMIT=256MiB' -run '^$$' -fuzz "^$$target$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 10x -parallel $(FUZZERS) "./$$(dirname $$file)" </dev/null; done

# The demo builds hactl itself, while it downloads the rest.
demo: host ## show hactl on nodes on this machine
	@$(QUICK) $(GO) run ./e2e/demo --datastore $(DATASTORE)
	@echo "make demo took $$(($$(date +%s) - $(BEGAN))) s."

picture: host ## run the demo, and draw the README's picture from its output
	@$(QUICK) $(GO) run ./e2e/demo --picture docs/images/demo.svg

# BENCH has more flags: '--from logs/bench.json --only agent' measures one part again.
bench: host build ## compare hactl with kubeadm; needs an idle machine
	@$(GO) run ./e2e/bench --pairs $(PAIRS) --raw $(LOGS)/bench.json --report docs/measurements.md $(BENCH)

bench-limits: export HACTL_LIMITS := 1
bench-limits: host build ## start time, and the limits on time and memory in the tests of a SHARD; needs an idle machine
	@HACTL_KUBEADM=$$($(GO) run ./e2e/lab build --kubeadm) $(GO) test -vet=off -tags $(E2E_TAGS) -run '^TestInit$$' -bench . ./e2e
	@$(GO) test -vet=off -count=1 ./etcd
	@$(if $(SHARD),$(GO) run ./e2e/internal/tiers soak $(SHARD))

chaos: host build ## inject FAULTS=200 faults, chosen by SEED=1, and each slow kind into real clusters under load; FROM=2 continues a run
	@$(GO) run ./e2e/chaos --seed $(SEED) --from $(FROM) --faults $(FAULTS) --slow=$(SLOW) --raw $(LOGS)/chaos.json --log $(LOGS)/chaos.jsonl --logs $(LOGS)/chaos --report docs/measurements.md

golden: ## update the golden files, docs/commands.md and docs/schemas
	@$(GO) test $$(grep -rl 'goldentest\.Check(' --include='*_test.go' */ | xargs -n1 dirname | sort -u | sed 's|^|./|') -update
