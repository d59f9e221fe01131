# make          builds bin/hactl
# make demo     shows hactl on nodes on this machine; with DATASTORE=sqlite, a small cluster
# make test     needs only Go; make check, e2e and soak need root (see e2e/README.md)
SHELL := /bin/bash
.DEFAULT_GOAL := build
.PHONY: build install uninstall demo-shell demo-down linux dist vulncheck compat test verify unit check lint deadcode as-root race root host e2e hurried soak release-check fuzz demo picture bench bench-limits chaos golden help
.NOTPARALLEL:

ifeq ($(shell id -u),0)
# sudo hides the user's Go and micromamba, and su hides sbin.
USER_PATH := $(shell sh e2e/lab/sudo-path.sh)
USER_GO   := $(if $(USER_PATH),$(shell PATH='$(USER_PATH)' command -v go))
export PATH := $(if $(USER_GO),$(dir $(USER_GO)):)$(PATH):/usr/sbin:/sbin$(if $(USER_PATH),:$(USER_PATH))
GO ?= $(or $(USER_GO),go)
# Caches of root in another user's home would break that user's builds.
export HOME := $(shell [ -O "$$HOME" ] && echo "$$HOME" || echo ~root)
# Go asks git for the commit. Root trusts this checkout, because it runs its code.
export GIT_CONFIG_PARAMETERS += 'safe.directory=$(CURDIR)'
# So that the owner of the checkout can still replace what root has built.
$(shell [ -O . ] || { mkdir -p bin/hurried logs && chown -h --reference=. bin bin/hurried logs; } 2>/dev/null)
endif

GO      ?= go
# Before version 4.4, make gives its shell function the environment that it has got itself.
GO_ENV  := HOME='$(HOME)' $(GO) env
PREFIX  ?= /usr/local
# zsh does not expand the tilde in PREFIX=~/.local.
PREFIX_DIR = $(if $(filter /% ~%,$(firstword $(PREFIX))),,$(CURDIR)/)$(patsubst ~%,$(HOME)%,$(PREFIX))
quoted  = '$(subst ','\'',$(1))'
INSTALLED = $(call quoted,$(DESTDIR)$(PREFIX_DIR))
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null)
LDFLAGS := -s -w -X github.com/hactl/hactl/cmd.version=$(VERSION)
HURRIED := -X github.com/hactl/hactl/internal/controlplane/restart.hurried=yes

# linkable fails unless each -X among some flags names a variable. The linker would ignore it.
linkable = for symbol in $(foreach word,$(filter github.com/%,$(1)),$(firstword $(subst =, ,$(word)))); do \
	$(GO) doc -c -u $${symbol%.*} $${symbol\#\#*.} | grep -q "^var $${symbol\#\#*.} string" || \
	{ echo "-X $$symbol names no variable"; exit 1; }; done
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
FULL    ?=
RUN     ?=
SKIP    ?=
SHARD   ?=
PART    ?=
ONLY    ?=
FAILED  ?=
SINCE   ?=
DIST    ?= dist
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
# The architectures of hosts that cannot run bin/hactl, which finds their builds beside itself.
PLATFORM := $(shell $(GO_ENV) GOOS GOARCH)
NODES   ?= $(if $(filter linux,$(PLATFORM)),$(filter-out $(PLATFORM),amd64),amd64 arm64)
E2E_TAGS := $(TAGS),e2e
ALL_TAGS := $(E2E_TAGS),soak,root
# The tests of package e2e that are left to make soak, as A|B|C.
SHARDED = $(shell awk '$$2 == "./e2e"' e2e/shards.txt | grep -oE 'Test[[:alnum:]_]+' | paste -sd '|' -)

# One build configuration for all targets, so that they share compiled packages.
export CGO_ENABLED := 0
# The linker would drop the information for debuggers anyway.
export GOFLAGS := $(shell $(GO_ENV) GOFLAGS) -trimpath -tags=$(TAGS) -gcflags=all=-dwarf=false
# With less garbage collection, compilers need a sixth less time.
QUICK   := GOGC=$${GOGC:-400}
# The race detector would spend most of its time in the inner loops of scrypt and the YAML parsers.
# It therefore misses what yaml/v3 writes into a value, but not what sigs.k8s.io/yaml does.
RACE    := -race -gcflags=golang.org/x/crypto/scrypt=-race=false -gcflags=go.yaml.in/yaml/...=-race=false
# The packages in which goroutines meet. make check runs the race detector on these, and make race on all.
RACED   := ./app/cluster/... ./app/status ./etcd/... ./internal/machine/machinestate ./internal/workflow ./phases/addons \
	./phases/health/check ./phases/lb/lbcheck ./phases/health ./phases/lb/localbalancer ./phases/addons/podnetwork ./internal/port/...
# make test runs these, too. They are slow under the race detector, and repeat code that other tests show it.
UNRACED := TestReleased.*|TestNoCommandAndNoFix.*|TestNoNodeCommand.*|TestEachDamage.*|TestPairs|TestPairsOfDamage|TestSeededMistakes|TestJoinFailsAtEachChange|TestInterruptedAtEachCommand|TestUpgradeKeepsRandomEdits|TestImportedFileOpensNoLocalFile

help: ## show this help
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 14

build: ## build bin/hactl, and bin/hactl-linux-ARCH for hosts that cannot run it; NODES=arm64 chooses those
	@$(call linkable,$(LDFLAGS) $(HURRIED))
	@$(QUICK) $(GO) build -ldflags '$(LDFLAGS)' -o bin/hactl ./cmd/hactl
	@rm -f bin/hactl-linux-*
	@set -e; for arch in $(NODES); do \
		$(QUICK) GOOS=linux GOARCH=$$arch $(GO) build -ldflags '$(LDFLAGS)' -o bin/hactl-linux-$$arch ./cmd/hactl; done

# hactl follows its link, and finds the hosts' builds beside itself. It is not built again without
# need, so that "make build NODES=arm64; sudo make install" installs just that.
install: ## install hactl and the hosts' builds below PREFIX=/usr/local
	@[ -x bin/hactl ] && [ -z "$$(find go.mod app certs cmd config docs etcd internal phases templates -newer bin/hactl)" ] && \
		[ '$(origin NODES)' = file ] || $(MAKE) --no-print-directory build
	@mkdir -p $(INSTALLED)/bin $(INSTALLED)/lib/hactl && [ -w $(INSTALLED)/bin ] && [ -w $(INSTALLED)/lib/hactl ] || \
		{ echo 'use sudo, or install for yourself: make install PREFIX=~/.local'; exit 1; }
	@rm -f $(INSTALLED)/lib/hactl/hactl-linux-*
	@install -d -m 755 $(INSTALLED)/lib/hactl
	@shopt -s nullglob; install -m 755 bin/hactl bin/hactl-linux-* $(INSTALLED)/lib/hactl
	@ln -sf $(call quoted,$(PREFIX_DIR))/lib/hactl/hactl $(INSTALLED)/bin/hactl
	@echo Installed $(INSTALLED)/bin/hactl.

uninstall: ## remove what make install has installed below PREFIX
	@[ ! -L $(INSTALLED)/bin/hactl ] || rm $(INSTALLED)/bin/hactl
	@rm -f $(INSTALLED)/lib/hactl/hactl $(INSTALLED)/lib/hactl/hactl-linux-*
	@[ ! -d $(INSTALLED)/lib/hactl ] || rmdir $(INSTALLED)/lib/hactl

dist: ## build archives, packages, SBOMs and checksums in dist/; PLATFORMS=linux/amd64 builds only one
	@$(QUICK) GOOS= GOARCH= $(GO) run ./cmd/dist -version '$(VERSION)' -out '$(DIST)' $(PLATFORMS)

# govulncheck is built for this machine first, because GOOS and GOARCH choose the code that it reads.
vulncheck: ## fail if hactl calls code with a known vulnerability, on any of the PLATFORMS; needs the Go vulnerability database
	@GOOS= GOARCH= GOBIN='$(CURDIR)/bin' $(GO) install golang.org/x/vuln/cmd/govulncheck@v1.11.0
	@set -e; for platform in $(PLATFORMS); do \
		echo "$$platform"; GOOS=$${platform%/*} GOARCH=$${platform#*/} bin/govulncheck -tags $(TAGS) ./cmd/hactl; done

test: verify unit ## format, unit and golden tests; FULL=1 runs all cases instead of samples; needs no root

verify:
	@out=$$("$$($(GO) env GOROOT)/bin/gofmt" -l .) && [ -z "$$out" ] || { echo "not gofmt-ed:"; echo "$$out"; exit 1; }

unit:
	@$(QUICK) $(GO) test $(if $(FULL),-count=1,-short) -vet=off -timeout 40m ./...

check: root lint as-root ## what make test FULL=1 leaves: vet, staticcheck, dead code, tests as root, races in RACED; needs a C compiler

linux:
	@[ "$$(uname -s)" = Linux ] || \
		{ echo "make $(MAKECMDGOALS) needs Linux: run it with sudo in a Debian virtual machine with 2 processors, 4 GB of memory and 20 GB of disk."; exit 1; }

root: linux
	@[ "$$(id -u)" = 0 ] || { echo "This needs root: sudo make $(MAKECMDGOALS)"; exit 1; }
	@command -v $(GO) >/dev/null || { echo "This needs Go 1.27: install it, and add it to your PATH."; exit 1; }

compat: ## check that everything in the releases still works; needs no root
	@$(QUICK) $(GO) test -vet=off -run '^Test(Released|Schema)|^TestScripts$$/^released$$' \
		./app ./app/cluster ./app/cluster/plan ./app/repair ./cmd ./cmd/config ./cmd/render ./config/kubeadm \
		./internal/machine/jobstatus ./internal/machine/machinestate ./internal/nodeinfo ./internal/addons/vxlanguard \
		./phases/machine/prepare ./phases/repair ./phases/certs/rotateca ./internal/node/drain

lint: deadcode
	@echo "go.mod";      $(GO) mod tidy -diff
	@echo "vet"; $(QUICK) $(GO) vet -tags $(ALL_TAGS) ./... && $(GO) vet -tags $(E2E_TAGS) ./e2e
	@echo "staticcheck"; $(QUICK) $(TOOL) staticcheck -tags $(ALL_TAGS) ./...

# The product must be reachable from its own programs: a test keeps none of it alive, and packages that only
# tests import are not read. The exception is package manual, half of which writes docs/commands.md in a test.
# It reads the code for Linux on any machine, because other systems have stubs in place of much of it.
# The tool exits with 0 whatever it finds.
PROGRAMS := ./cmd/... ./config/release/options/generate
deadcode:
	@echo "deadcode"; tool=$$($(TOOL) -n deadcode) && found=$$(GOOS=linux "$$tool" -tags $(TAGS) $(PROGRAMS)) && \
		! grep -vE '^$$|^cmd/[a-z]+/manual/' <<< "$$found"

# The packages with tests that need root, ask for it, or may skip. Of package cmd, only some scripts ask.
ROOTED = $(addprefix ./,$(filter-out cmd e2e,$(sort $(patsubst %/,%,$(dir \
	$(shell grep -rlE '^//go:build .*root|os\.Gete?uid|\bt\.Skip' --include='*_test.go' */))))))
ROOT_SCRIPTS = $(shell grep -lF '[root]' cmd/testdata/script/*.txtar | xargs -n1 basename -s .txtar | paste -sd '|' -)

# root_test runs go test as root, with variables $(2) and arguments $(3). It logs to $(1).json, and refuses unexpected skips.
root_test = mkdir -p $(LOGS) && $(QUICK) $(TOOL) gotestsum --jsonfile $(LOGS)/$(1).json --raw-command -- \
	env $(2) $(GO) test -json -count=1 -short -vet=off -tags $(TAGS),root -timeout 40m $(3) && \
	$(GO) run ./e2e/internal/tiers skips $(LOGS)/$(1).json
race_test = $(call root_test,race,CGO_ENABLED=1,$(RACE) -skip '^($(UNRACED))$$' $(1))

as-root: root
	@$(call root_test,root,,$(filter-out $(subst /...,/%,$(RACED)) $(RACED:/...=),$(ROOTED)))
	@$(call root_test,scripts,,-run '^TestScripts$$/^($(ROOT_SCRIPTS))$$' ./cmd)
	@$(call race_test,$(RACED))

race: root ## the tests of all packages as root, with the race detector; needs a C compiler
	@$(call race_test,./...)

host: root
	@$(QUICK) $(GO) run ./e2e/lab check

# Everything is built first, so that no compiler competes with a cluster.
e2e: host build ## the main paths, on real nodes; RUN=TestInit runs one test, and SKIP= omits one
	@mkdir -p $(LOGS)
	@set -e; HACTL_KUBEADM=$$($(GO) run ./e2e/lab build --kubeadm $(if $(RUN),,--bare)); export HACTL_KUBEADM; \
	$(if $(RUN),,$(GO) test -vet=off -tags $(E2E_TAGS) ./config/kubeadm;) \
	$(TOOL) gotestsum --format testname --jsonfile $(LOGS)/e2e.json -- -vet=off -count=1 -timeout 2h -parallel 2 \
		$(if $(RUN),-tags $(ALL_TAGS) -run '^$(RUN)$$',-tags $(E2E_TAGS) -skip '^($(SHARDED)$(if $(SKIP),|$(SKIP)))$$') ./e2e
	@grep -q '"Action":"run"' $(LOGS)/e2e.json || { echo "there is no test $(RUN)"; exit 1; }

# With this build, the trial of a new API server takes 10 s instead of 35 s.
hurried:
	@$(call linkable,$(HURRIED))
	@$(QUICK) $(GO) build -ldflags '$(LDFLAGS) $(HURRIED)' -o bin/hurried/hactl ./cmd/hactl

TIERS := HACTL_BINARY=../bin/hurried/hactl $(GO) run ./e2e/internal/tiers
SOAK   = $(if $(SHARD),$(if $(FAILED),failed,soak) $(SHARD),$(if $(PART),$(if $(FAILED),failed-part,part) $(PART)))

soak: $(if $(SOAK),host build hurried) ## one SHARD or a PART=3/8 of the long tests, or what FAILED=1 of it; without either, list them; SINCE=main lists those that your changes touch
	@$(TIERS) $(or $(SOAK),$(if $(SINCE),touched '$(SINCE)',soak))

release-check: host build hurried ## the race run and the shards of a release; continues while the product is unchanged; ONLY='race tutorial' runs some steps
	@$(QUICK) $(GO) run ./e2e/lab build --extras
	@$(TIERS) release-check $(ONLY)

# fuzztest.Within fails a target whose input allocates more than 256 MiB.
fuzz: ## run each fuzz target for FUZZTIME=60s with 256 MiB of memory
	@set -e; grep -r --include='*_test.go' -oE '^func Fuzz[A-Za-z]+' */ | sed 's/:func / /' | while read -r file target; do \
		echo "$$target of $$(dirname $$file)"; \
		$(GO) test -exec 'env GOMEMLIMIT=256MiB' -run '^$$' -fuzz "^$$target$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 10x -parallel $(FUZZERS) "./$$(dirname $$file)" </dev/null; done

# The demo builds hactl itself, while it downloads the rest.
demo: host ## show hactl on nodes on this machine
	@$(QUICK) $(GO) run ./e2e/demo --datastore $(DATASTORE)
	@echo "make demo took $$(($$(date +%s) - $(BEGAN))) s."

demo-shell: root ## open a shell with kubectl and hactl in the demo
	@$(GO) run ./e2e/lab exec --name demo $(if $(filter etcd,$(DATASTORE)),worker-99,cp-1)

demo-down: root ## remove the demo's nodes, and revert its settings
	@$(GO) run ./e2e/lab down --name demo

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
