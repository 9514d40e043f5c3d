# This file must work with macOS's tools, including GNU Make 3.81.

GO      ?= go
ifndef VERSION
VERSION := $(shell git describe --tags --always --dirty 2>/dev/null || echo devel)
PACKAGE_VERSION := $(shell packaging/version)
endif
PACKAGE_VERSION ?= $(shell packaging/version '$(VERSION)')
LDFLAGS := -s -w -X grapevine/cli.version=$(VERSION)
TOOL     = $(GO) tool -modfile=tools/go.mod
SERVERS  = $(CURDIR)/.tools/servers
export CGO_ENABLED ?= 0
export PATH := $(SERVERS)/bin:$(PATH)
export GRAPEVINE_SLOW := 1

# Lets an older Go fetch the one in go.mod.
ifeq ($(or $(GOTOOLCHAIN),local),local)
export GOTOOLCHAIN := auto
endif

# See docs/design/layout.md#build-time.
ifeq ($(findstring -dwarf=false,$(GOFLAGS)),)
export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath -gcflags=all=-dwarf=false '-toolexec=env GOGC=off GOMEMLIMIT=2GiB'
endif

ifdef SEED
export GRAPEVINE_SEED := $(SEED)
endif

# Tests need short socket paths without special characters.
ifneq ($(shell printf '%s\n' "$$TMPDIR" | grep -E '[^[:alnum:]/._-]|.{20}'),)
export TMPDIR := /tmp
endif

.PHONY: $(shell grep -hoE '^[a-z-]+:' Makefile packaging/rules.mk | tr -d :)

##@ Everyday

help: ## print this list
	@awk -F':.*## ' '/^##@/ { print substr($$0, 5) } /^[a-z-]+:.*## / { printf "  %-23s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## build bin/agent and bin/echo
	$(GO) build -ldflags '$(LDFLAGS)' -o bin/agent ./cli/agent
	$(GO) build -o bin/echo ./examples/echo

run: build ## start one node with three backends: proxy :8080, API 127.0.0.1:8500
	@echo "Dashboard: http://$${AGENT_ADMIN:-127.0.0.1:8500}/ui/"
	@examples/laptop/run

demo: build ## start three nodes with traffic
	$(GO) build -o bin/demo ./examples/demo
	@bin/demo

# Many tests wait, so more packages run than there are processors.
TEST = $(GO) test -vet=off -p $$(($$(getconf _NPROCESSORS_ONLN) * 3 / 2))
# Tests must not see the user's agent settings. Fake time is cheapest on one processor.
RUN_TESTS = env $(addprefix -u ,$(filter AGENT_% ANNOUNCE_%,$(.VARIABLES))) $(TEST) -timeout 60m -cpu 1
UNCACHED = $(GO) test -vet=off -count=1 -timeout 20m
# The slowest packages start first.
ALL = ./agent/agenttest ./cli/agent ./gateway/tests/access ./gateway/tests/backends ./kv/gossip ./examples ./gateway/http1 ./kv/consensus ./...

test: programs ## test all packages, without other programs
	GRAPEVINE_SLOW= GOGC=400 $(RUN_TESTS) -short $(ALL)

# silent fails if the command $(1) fails or prints anything.
silent = out=$$($(1)) && test -z "$$out" || { echo "$$out"; exit 1; }

lint: tools ## check formatting, mistakes, dead code and workflows
	$(call silent,$(TOOL) gofumpt -l .)
	.tools/vet ./...
	$(TOOL) staticcheck ./...
	.tools/unused grapevine/announce
	$(call silent,$(TOOL) deadcode -test ./...)
	$(GO) mod tidy -diff
	$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12 .github/workflows/*.yaml

fmt: ## format the code
	$(TOOL) gofumpt -l -w .

generate: ## rebuild the dashboard and the reference pages
	$(GO) -C tools generate ./...
	$(GO) generate ./...

clean: ## remove built files and local data
	rm -rf bin grapevine-data .demo .tools

tools:
	$(GO) -C tools build -o ../.tools/ ./mutate ./seeds ./unused ./vet

test test-short test-slow test-data race long generated chaos protocols conformance apps screenshots: export GRAPEVINE_PROGRAMS = $(CURDIR)/bin/test

# internal/testing/programs has the same list.
programs:
	$(GO) build -buildvcs=false -ldflags '-s -w' -o bin/test/ ./cli/agent ./examples/demo ./examples/echo ./examples/gateway ./examples/go-service

##@ Further tests

# except lists the packages $(2) without $(1), and among those that are in both.
among = $$($(GO) list $(2) | grep -xF "$$($(GO) list $(1))")
except = $$($(GO) list $(2) | grep -vxF "$$($(GO) list $(1))")
files_with = $(shell grep -rlE '$(1)' --include='*_test.go' .)
packages_of = $(sort $(patsubst %/,%,$(dir $(1))))
tests_in = -run "^($$(sed -n 's/^func \(Test[A-Za-z0-9_]*\).*/\1/p' $(1) | paste -sd'|' -))$$"

servers: ## install the servers that tests need
	@.ci/servers $(SERVERS)

test-short: programs ## make test, with other installed programs
	GOGC=400 $(RUN_TESTS) -short $(ALL)

# The first line of this file is the flag -run, and the others are packages.
SLOW = .tools/slow-tests

test-slow: programs ## what make test skips or shortens, such as the manual and the previous release
	$(GO) -C tools build -o ../.tools/ ./slowtests
	.tools/slowtests >$(SLOW)
	@GRAPEVINE_RELEASES=1 $(MAKE) -j3 -k slow-first-half slow-second-half slow-others

slow-first-half:
	$(RUN_TESTS) $$(head -1 $(SLOW)) -skip '^Test[P-Z]' ./agent/agenttest

slow-second-half:
	$(RUN_TESTS) $$(head -1 $(SLOW)) -skip '^Test[A-O]' ./agent/agenttest

slow-others:
	$(RUN_TESTS) $$(grep -vxF ./agent/agenttest $(SLOW))

test-data: programs ## open the data of every release
	GRAPEVINE_RELEASES=all $(RUN_TESTS) -run '^TestDataOfEveryRelease$$' ./cli/agent

# Go's cache doesn't see the files outside their module.
test-tools: ## test the tools and the dashboard's built files
	$(GO) -C tools test -count=1 ./...

check: lint test-tools long fuzz ## lint, test-tools, long and fuzz

# These slow tests depend on no front, platform or scheduling.
RUN_ONCE = -skip '^(TestOthersRequestsAreUnaffected|TestHiddenValuesStayHidden|TestEveryHarmfulChangeHasAWarning)$$'
ARITHMETIC = crypto/ecdh $(addprefix crypto/internal/fips140/,bigmod edwards25519/... mlkem nistec/...) golang.org/x/crypto/blowfish
RACE = -race $(foreach package,$(ARITHMETIC),-gcflags '$(package)=-dwarf=false -race=false -d=checkptr=0')
# Go 1.26's race detector can crash if two threads fire one synctest bubble's timers.
FAKE_TIME = ./agent/agenttest ./kv/consensus ./kv/gossip ./agent/acme ./agent/cluster ./gateway/httpcache ./gateway/upstream ./gateway/limit/usage ./gateway/upstream/queue

RACE_ONLY ?= $(ALL)

race: programs ## test-short with the race detector; RACE_ONLY= and RACE_SKIP= select packages; needs gcc
	CGO_ENABLED=1 $(TEST) -short $(RACE) $(RUN_ONCE) -timeout 20m $(call except,$(FAKE_TIME) $(RACE_SKIP),$(RACE_ONLY))
	CGO_ENABLED=1 $(TEST) -short $(RACE) $(RUN_ONCE) -timeout 20m -cpu 1 $(call among,$(RACE_ONLY),$(FAKE_TIME))

LONG_FILES = $(call files_with,GRAPEVINE_LONG|(if|case|&&) !?long\b)
HAS_LONG = $(call packages_of,$(LONG_FILES))
RUN_LONG = GRAPEVINE_LONG=1 GRAPEVINE_RELEASES=1 GRAPEVINE_CLI=process $(UNCACHED) -timeout 120m $(call tests_in,$(LONG_FILES))
# These are too slow for the race detector.
COMMANDS = ./cli/agent ./cli ./agent/ui ./examples
SIMULATIONS = $(FAKE_TIME) ./gateway/limit/rate ./agent/cluster/bootstrap
OWNERS_MODEL = TestOthersRequestsAreUnaffected

long: programs ## the long forms of tests; SEED=
	@$(MAKE) -j2 -k long-fake-time long-owners long-race long-commands

long-fake-time:
	$(RUN_LONG) -cpu 1 $(filter $(HAS_LONG),$(SIMULATIONS))

long-race:
	CGO_ENABLED=1 $(RUN_LONG) $(RACE) -skip $(OWNERS_MODEL) $(filter-out $(SIMULATIONS) $(COMMANDS),$(HAS_LONG))

long-commands:
	$(RUN_LONG) $(COMMANDS)

long-owners:
	$(RUN_LONG) -cpu 1 -run $(OWNERS_MODEL) ./gateway/tests/access

CHAOS ?= 60s

# go test adds the parts of a duration such as 30m10m.
chaos: programs ## kill, wipe and replace nodes under traffic; CHAOS=60s SEED=
	GRAPEVINE_CHAOS=$(CHAOS) $(UNCACHED) -timeout $(CHAOS)10m -v -run '^TestClusterChaos$$' ./cli/agent

fronts: ## test event loops, net/http's server, and the profile with retries
	@$(MAKE) -j2 -k front-loops front-nethttp advised-defaults

front-loops: export GRAPEVINE_HTTP1_LOOPS = always
front-nethttp: export GRAPEVINE_FRONT = nethttp
front-loops front-nethttp:
	$(UNCACHED) $(RUN_ONCE) ./gateway/tests/... ./gateway

advised-defaults:
	GRAPEVINE_DEFAULTS=profile=resilient,retry=on $(UNCACHED) -cpu 1 -run 'Canar|Hold|Held|Release|Split|Queue' \
		./gateway/tests/backends ./gateway/tests/routing ./gateway/upstream ./agent/agenttest

REQUEST_PATH = ./gateway/tests/backends ./gateway/tests/protocols ./gateway ./gateway/http1 ./gateway/http2 ./gateway/stdhttp ./gateway/certs \
	$(addprefix ./gateway/protocol/,batch epoll eventloop tlsconn) ./internal/base/socket

vet-macos: tools ## vet the code for macOS
	GOOS=darwin GOARCH=arm64 .tools/vet ./...

portable: vet-macos ## the same, and test without Linux's features
	$(RUN_TESTS) -tags portable -short $(RUN_ONCE) $(REQUEST_PATH)
	$(RUN_TESTS) -tags portable -short -run '^(TestChangeIsServedEverywhere|TestLeaderStops)$$' ./agent/agenttest

precompile:
	CGO_ENABLED=1 $(GO) list -p 1 -export -test $(RACE) $(call except,$(RACE_SKIP),$(RACE_ONLY))

GENERATED = $(call files_with,testseed\.)

generated: programs ## the generated tests; SEED= SHORT=1
	$(if $(SHORT),,GRAPEVINE_RELEASES=1) $(RUN_TESTS) $(if $(SHORT),-short) $(call tests_in,$(GENERATED)) $(call packages_of,$(GENERATED))

seeds: tools ## simulate random faults; SEED=1 SEEDS=500 TWICE=1 DISKS=1 JOBS=
	.tools/seeds -go '$(GO)' -first $(or $(SEED),1) -count $(or $(SEEDS),500) $(if $(TWICE),-twice) $(if $(DISKS),-disks) $(JOBS:%=-jobs=%) ./agent/agenttest

fuzz: ## run each fuzz target; FUZZTIME=10s PACKAGES= FUZZCORPUS=
	@.ci/fuzz $(PACKAGES)

DECIDING = ./agent/apitoken ./gateway/auth/credentials ./gateway/auth/jwtauth ./gateway/steps/tenancy ./gateway/httpcache \
	./gateway/limit/usage ./gateway/upstream/queue ./agent/acme ./gateway/certs ./agent/cluster ./kv/consensus ./kv \
	./gateway/routing ./gateway/http1 ./gateway/upstream ./gateway/upstream/health ./gateway/plan
DECIDING_TESTS = ./gateway ./gateway/tests/... ./agent ./agent/api ./agent/agenttest

# A broken loop can allocate without end.
mutate: tools ## see whether tests notice broken lines; PACKAGES= TESTS= CHANGES=13 SEED= ONLY= RUN=
	ulimit -d 4194304; .tools/mutate -seed $(or $(SEED),1) -changes $(or $(CHANGES),13) -only '$(ONLY)' -run '$(RUN)' -unreached .tools/unreached.txt \
		-tests '$(or $(TESTS),$(DECIDING_TESTS))' $(or $(PACKAGES),$(DECIDING))

vulnerabilities: ## look for known vulnerabilities
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...

##@ Tests against other programs

protocols conformance: export GRAPEVINE_CONFORMANCE = $(CURDIR)/bin/conformance

protocols: programs ## the public suites for HTTP/2 and the cache
	$(GO) build -modfile=tools/go.mod -o bin/conformance/ github.com/summerwind/h2spec/cmd/h2spec
	$(UNCACHED) -run '^(TestH2spec|TestCacheConformance)$$' ./cli/agent

conformance: programs ## the same, with gRPC, WebSockets and slow clients
	$(GO) build -modfile=tools/go.mod -o bin/conformance/ github.com/summerwind/h2spec/cmd/h2spec google.golang.org/grpc/interop/client
	GRAPEVINE_LONG=1 $(UNCACHED) -v -p 1 ./cli/agent ./gateway/tests/protocols \
		-run '^Test(H2spec|GRPCConformance|CacheConformance|HTTP2Servers|SlowClients|WebSocketsOfAnAgentThatStops|WebSocketIsTransparent)$$'

SUITE = $(GO) -C conformance/kubernetes
# client-go compiles much faster without optimization.
SUITE_FLAGS = -ldflags '-s -w' $(foreach prefix,k8s.io sigs.k8s.io github.com google.golang.org,-gcflags '$(prefix)/...=-N -l -dwarf=false')
# With the default address, no Gateway could have port 8080.
AGENT_FLAGS ?= --http 127.0.0.1:8080
SUITE_OUT = $(CURDIR)/bin/conformance-kubernetes
GATEWAY_CRDS = $$($(SUITE) mod download sigs.k8s.io/gateway-api && $(SUITE) list -m -f '{{.Dir}}' sigs.k8s.io/gateway-api)/config/crd/standard

conformance-kubernetes: servers ## the suite of Gateway API; TESTS='A|B' UPDATE=1
	$(SUITE) test -c -vet=off $(SUITE_FLAGS) -o $(SUITE_OUT)/suite .
	$(SUITE) build $(SUITE_FLAGS) -o $(SUITE_OUT)/ sigs.k8s.io/gateway-api/conformance/echo-basic
	$(GO) build -ldflags '-s -w' -o $(SUITE_OUT)/ ./cli/agent ./internal/testing/kubetest/conformance
	$(SUITE_OUT)/conformance -agent $(SUITE_OUT)/agent -suite $(SUITE_OUT)/suite -echo $(SUITE_OUT)/echo-basic -crds "$(GATEWAY_CRDS)" \
		-out $(SUITE_OUT) $(if $(TESTS),-tests '$(TESTS)') $(if $(UPDATE),-update docs/reference/kubernetes.md) -- $(AGENT_FLAGS)

APPS = $(CURDIR)/.tools/apps

apps: programs ## S3, etcd, git, gunicorn and Prometheus behind the gateway; SIZE=short
	@.ci/apps $(APPS)
	PATH="$(APPS)/debian/usr/bin:$(APPS)/conda/bin:$$PATH" GRAPEVINE_APPS=$(or $(SIZE),full) $(UNCACHED) -parallel 5 -v -run '^TestApps$$' ./cli/agent

DOTNET = $(CURDIR)/.tools/dotnet

dotnet: ## the example and guide for ASP.NET Core; needs micromamba
	test -x $(DOTNET)/lib/dotnet/dotnet || micromamba create -y -q -p $(DOTNET) --override-channels -c conda-forge dotnet=10
	export PATH="$(DOTNET)/lib/dotnet:$$PATH" DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE=true DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1 && dotnet --version && \
		$(UNCACHED) -v -run 'TestDotnet|TestRolling|TestManual/docs/guides/aspnet|Test(Life|TokenTLS|Kill|Refused|Temporary|NoAgent)/dotnet' ./examples

screenshots: programs ## replace the dashboard's pictures in docs/images
	GRAPEVINE_SCREENSHOTS=$(CURDIR)/docs/images $(UNCACHED) -v -run '^Test(Dashboard|FirstSteps)$$' ./agent/ui

##@ Benchmarks

# option passes the variable $(1) as the flag $(2), if it is set.
option = $(if $($(1)),-$(2) '$($(1))')
BENCH_FLAGS = $(call option,SWEEPS,sweeps) $(call option,DURATION,duration) $(call option,PEERS,peers) $(call option,WORK,work) \
	$(call option,BEFORE,before) $(call option,PARTS,parts) $(call option,PATIENCE,patience) $(if $(SMOKE),-smoke) $(if $(UPDATE),-update)
BENCH_CLUSTER = $(GO) run ./bench/cluster -agent bin/agent $(BENCH_FLAGS)
# This base never changes, so that small losses can't add up.
BENCH_BASE = 71d475a0

bench-peers bench-faults: export PATH := $(CURDIR)/.tools/peers/bin:$(PATH)
bench-kubernetes: export PATH := $(SERVERS)/bin:$(CURDIR)/.tools/peers/bin:$(PATH)

peers:
	@.ci/peers $(CURDIR)/.tools/peers

bench: ## run the Go benchmarks
	@.ci/bench

bench-peers: build peers ## compare with other proxies; SWEEPS=16 DURATION=400ms PEERS= WORK= BEFORE= SMOKE= UPDATE=
	$(GO) build -o bin/bench ./bench
	bin/bench $(BENCH_FLAGS)

bench-release: build ## compare with earlier releases; SWEEPS= DURATION= WORK=
	$(GO) build -o bin/bench ./bench
	@$(MAKE) -j1 -k instruction-budgets against-$(LAST_RELEASE) against-$(BENCH_BASE)

instruction-budgets:
	bin/bench -no-losses -peers grapevine -work '^counted'

against-%:
	rm -rf .tools/source
	git archive --prefix=.tools/source/ $* | tar -x
	$(GO) -C .tools/source build -ldflags '$(LDFLAGS) -X grapevine/cli.version=$*' -o '$(CURDIR)/bin/agent-before' ./cli/agent
	rm -rf .tools/source
	bin/bench -before bin/agent-before -no-losses -peers grapevine,before -work '^(http[12s]|announced|backend|two|token|features|routes|file|cache)' $(BENCH_FLAGS)

bench-faults: build peers ## measure what sick instances cost; SMOKE= UPDATE=
	$(BENCH_CLUSTER) -faults

bench-deploy: build ## measure what a bad release costs
	$(BENCH_CLUSTER) -deploy

bench-fleet: build servers ## measure a growing cluster; NODES=30 PARTS=; needs ip
	$(BENCH_CLUSTER) -fleet $(or $(NODES),30)

bench-upgrade: build ## measure what an upgrade costs
	$(BENCH_CLUSTER) -upgrade

bench-kubernetes: build servers peers ## measure Gateway API beside Traefik; ROUTES=1000 PEERS= PATIENCE=30s
	$(BENCH_CLUSTER) -crds "$(GATEWAY_CRDS)" -routes $(or $(ROUTES),1000) -changes $(or $(ROUTES),1000)

include packaging/rules.mk
