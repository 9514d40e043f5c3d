# The targets below are for people; .ci/run calls some of them.
# `make help` prints the comment that follows "##" behind each target, in the groups of HELP. This file must work with the
# tools of macOS, which has GNU Make 3.81.

GO      ?= go
ifndef VERSION
VERSION := $(shell git describe --tags --always --dirty 2>/dev/null || echo devel)
PACKAGE_VERSION := $(shell packaging/version)
endif
PACKAGE_VERSION ?= $(shell packaging/version '$(VERSION)')
LDFLAGS := -s -w -X grapevine/cli.version=$(VERSION)
FUZZTIME ?= 10s
TOOL     = $(GO) tool -modfile=tools/go.mod
export CGO_ENABLED ?= 0

# An older Go, from 1.21 on, fetches the one that go.mod asks for, also where its image or package says that it should not.
ifneq ($(filter local,$(or $(GOTOOLCHAIN),local)),)
export GOTOOLCHAIN := auto
endif

# All targets compile with the same flags, so that they share the build cache, also with other clones. For a debugger, use
# go build itself. GOFLAGS can't have a path with spaces.
ifeq ($(findstring -dwarf=false,$(GOFLAGS)),)
export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath -gcflags=all=-dwarf=false $(if $(word 2,$(CURDIR)),,-toolexec=$(CURDIR)/.ci/toolexec)
endif

# A plain go test skips the slow tests, and those that need other programs. Here, the targets that pass -short skip the
# slow ones, and only make test skips both: see testutil.Slow and testutil.Extended.
export GRAPEVINE_SLOW := 1

# Generated tests always try the same cases, unless SEED selects others.
ifdef SEED
export GRAPEVINE_SEED := $(SEED)
endif

# In a deep temporary directory, such as that of macOS, the paths of the tests' unix sockets would be too long. Some tests
# also put its path into commands without quotes.
ifneq ($(shell printf '%s\n' "$$TMPDIR" | grep -E '[^[:alnum:]/._-]|.{20}'),)
export TMPDIR := /tmp
endif

.DEFAULT_GOAL := help
.PHONY: help build run demo quick test test-short test-slow test-releases programs servers check race fronts conformance conformance-kubernetes apps lint fmt fuzz mutate bench bench-peers bench-release bench-against bench-faults bench-fleet bench-upgrade bench-kubernetes generate screenshots long long-owners long-race long-fake-time long-commands chaos allocs clean portable precompile front-loops front-nethttp advised-defaults slow-first-half slow-second-half slow-others slow-extended slow-properties protocols seeds vulnerabilities vet-tool lint-lines test-tools generated

HELP  = Everyday: help build run demo quick test lint fmt generate clean;
HELP += Further tests: test-short test-slow test-releases test-tools race fronts portable allocs fuzz mutate generated seeds long chaos check vulnerabilities servers;
HELP += Tests against other programs: protocols conformance conformance-kubernetes apps dotnet try-packages try-systemd try-containers screenshots;
HELP += Benchmarks: bench bench-peers bench-release bench-faults bench-fleet bench-upgrade bench-kubernetes;
HELP += Packages and releases: share notices install uninstall deb dist image chart release sign push publish;

help: ## print this list
	@awk -F':.*## ' -v groups='$(HELP)' -f .ci/help.awk $(MAKEFILE_LIST)

build: ## build bin/agent and bin/echo
	@mkdir -p bin
	$(GO) build -ldflags '$(LDFLAGS)' -o bin/agent ./cli/agent
	$(GO) build -o bin/echo ./examples/echo

run: build ## start one node with three echo backends: proxy :8080, API 127.0.0.1:8500
	@echo "Dashboard: http://$${AGENT_ADMIN:-127.0.0.1:8500}/ui/"
	@examples/laptop/run

demo: build ## start three nodes, two backends and some traffic on loopback; prints what to try
	$(GO) build -o bin/demo ./examples/demo
	@bin/demo

include packaging/rules.mk

# What tests start as processes, built once for all packages. Package cli/programs has the same list.
PROGRAMS = bin/test
test test-short test-slow test-releases race long generated chaos protocols conformance apps screenshots: export GRAPEVINE_PROGRAMS = $(CURDIR)/$(PROGRAMS)

programs:
	@mkdir -p $(PROGRAMS)
	$(GO) build -buildvcs=false -ldflags '-s -w' -o $(PROGRAMS)/ ./cli/agent ./examples/demo ./examples/echo ./examples/gateway ./examples/go-service

SERVERS = $(CURDIR)/.tools/servers
test-short test-slow test-releases race long generated conformance-kubernetes try-packages try-containers chart push: export PATH := $(SERVERS)/bin:$(PATH)

servers: ## install a Kubernetes API server, Consul, Traefik, dnsmasq, Knot DNS and the tools for manifests; tests skip without them
	@.ci/servers $(SERVERS)

# Many tests wait, so three packages run at a time for every two processors. Each uses one: with more, fake time takes
# a quarter more CPU time. make race uses all processors, except for FAKE_TIME.
PACKAGES_AT_ONCE = $$(($$(getconf _NPROCESSORS_ONLN) * 3 / 2))
# The tests must not get the settings for the user's own agent, such as a token.
RUN_TESTS = env $(addprefix -u ,$(filter AGENT_% ANNOUNCE_%,$(.VARIABLES))) $(GO) test -vet=off -timeout 60m -cpu 1 -p $(PACKAGES_AT_ONCE)

# Most tests have a small heap, and would collect it all the time. In the other targets, the agent chooses GOGC itself.
test: programs ## all packages, with only Go and our own programs, in a few minutes: what to wait for before you push; SEED= generates other cases
	GRAPEVINE_SLOW= GOGC=400 $(RUN_TESTS) -short $(SLOWEST) ./...

test-short: programs ## make test with its longer cases, and with the tests that use other installed programs
	GOGC=400 $(RUN_TESTS) -short $(SLOWEST) ./...

# It doesn't build the programs first, because most packages don't need them.
quick: lint-lines ## packed lines, and the tests of the changed packages and of the suite nearest to each; BASE= is the commit to compare with
	@packages=$$(.ci/changed $(BASE)) && GOGC=400 $(RUN_TESTS) -short . $$packages

test-slow: programs ## the packages with tests that make test skips: other programs, long simulations, the manual's commands and the earlier releases
	@GRAPEVINE_RELEASES=1 $(MAKE) -j3 -k slow-first-half slow-second-half slow-others slow-extended slow-properties

test-releases: programs ## mixed clusters with each earlier release; make test-slow runs some only with the first and the last two
	GRAPEVINE_RELEASES=all $(RUN_TESTS) $$(grep -rl 'released\.EachPeer' --include='*_test.go' . | xargs -n1 dirname | sort -u)

# On one processor, the tests of whole clusters would take longer than all others together.
slow-first-half:
	$(RUN_TESTS) -run '$(FIRST_HALF)' ./agent/agenttest

slow-second-half:
	$(RUN_TESTS) -skip '$(FIRST_HALF)' ./agent/agenttest

slow-others:
	$(RUN_TESTS) -p 2 $(filter-out ./agent/agenttest,$(filter $(SLOW),$(SLOWEST)) $(SLOW))

slow-extended:
	$(RUN_TESTS) -p 1 -short $(filter-out $(SLOW),$(EXTENDED))

# With -short, rapid tries a fifth of its cases, and half of its steps.
slow-properties:
	$(RUN_TESTS) -p 1 $(call tests_in,$(PROPERTIES)) $(filter-out $(SLOW),$(call packages_of,$(PROPERTIES)))

FIRST_HALF = ^Test[A-O]

SLOW = $(call packages_of,$(call files_with,released\.Each|npm\.Chromium|testutil\.Slow|hosttest\.Run))
EXTENDED = $(call packages_of,$(call files_with,testutil\.(Extended|Tool)|/($(SKIPPING))"))
# These helpers skip a test in make test. tools_test.go checks the list.
SKIPPING = released|npm|hosttest|kubetest|servertest|consultest|dnsmasqtest|knottest|glewlwydtest|oidctest
PROPERTIES = $(call files_with,testseed\.Check)
GENERATED = $(call files_with,testseed\.)

# files_with lists the test files that match a pattern. tests_in is the flag that selects the tests of some files.
files_with = $(shell grep -rlE '$(1)' --include='*_test.go' .)
packages_of = $(sort $(patsubst %/,%,$(dir $(1))))
tests_in = -run "^($$(sed -n 's/^func \(Test[A-Za-z0-9_]*\).*/\1/p' $(1) | paste -sd'|' -))$$"

# except lists the packages $(2) that are not among $(1).
except = $(if $(1),$$($(GO) list $(2) | grep -vxF "$$($(GO) list $(1))"),$(2))

# go test starts packages in the order of its arguments. One of these would otherwise run alone at the end.
SLOWEST = ./agent/agenttest ./cli/agent ./gateway/internal/tests/backends ./kv/gossip ./examples ./gateway/http1 ./kv/consensus

check: lint test-tools allocs long fuzz ## what make test, test-slow and race leave out: lint, allocations, the long tests, a short fuzz of each target

# These generated tests of access rules take long, and don't depend on a front, a platform or the order of goroutines.
RUN_ONCE = -skip '^(TestOthersRequestsAreUnaffected|TestHiddenValuesStayHidden|TestEveryHarmfulChangeHasAWarning)$$'

# The race detector leaves out the arithmetic of handshakes and passwords: see docs/design/layout.md#build-time.
ARITHMETIC = crypto/ecdh $(addprefix crypto/internal/fips140/,bigmod edwards25519/... mlkem nistec/...) golang.org/x/crypto/blowfish
RACE = -race $(foreach package,$(ARITHMETIC),-gcflags '$(package)=-dwarf=false -race=false -d=checkptr=0')

race: programs ## make test-short with the race detector, which needs gcc; RACE_SKIP= lists packages to leave out
	@command -v $${CC:-gcc} >/dev/null || { echo "the race detector needs a C compiler: apt-get install gcc, or dnf install gcc"; exit 1; }
	CGO_ENABLED=1 $(GO) test -short $(RACE) -vet=off $(RUN_ONCE) -timeout 20m -p $(PACKAGES_AT_ONCE) $(call except,$(FAKE_TIME) $(RACE_SKIP),$(SLOWEST) ./...)
	CGO_ENABLED=1 $(GO) test -short $(RACE) -vet=off $(RUN_ONCE) -timeout 20m -cpu 1 -p $(PACKAGES_AT_ONCE) $(FAKE_TIME)

# These packages spend long in fake time. The race detector runs only their short form, on one processor: in
# Go 1.26, it can crash if two threads fire timers of one synctest bubble at the same time.
FAKE_TIME = ./agent/agenttest ./kv/consensus ./kv/gossip ./agent/acme ./agent/cluster ./gateway/internal/httpcache ./gateway/internal/upstream ./internal/feature/usage ./internal/feature/queue

# The others have no longer form, and are in make race as a whole.
HAS_LONG = $(shell grep -rl GRAPEVINE_LONG --include='*_test.go' --exclude-dir=tools . | xargs -n1 dirname | sort -u)

# The race detector would add half an hour to the tests of commands, whose long forms test other processes.
COMMANDS = ./cli/agent ./cli ./agent/ui ./examples

RUN_LONG = GRAPEVINE_LONG=1 GRAPEVINE_RELEASES=1 GRAPEVINE_CLI=process \
	$(GO) test -count=1 -vet=off -timeout 120m -run "$$(cat .tools/long-tests)"

# The simulations use one processor at most, so the other parts run beside them.
long: programs ## the tests that have a long form, in that form, with the seed SEED (1)
	$(GO) -C tools build -o '$(CURDIR)/.tools/long' ./long
	.tools/long >.tools/long-tests
	@$(MAKE) -j2 -k long-fake-time long-owners long-race long-commands

# The order of goroutines doesn't matter to this test, so it runs without the race detector.
OWNERS_MODEL = TestOthersRequestsAreUnaffected

long-owners:
	$(RUN_LONG) -cpu 1 -run $(OWNERS_MODEL) ./gateway/internal/tests/access

long-race:
	CGO_ENABLED=1 $(RUN_LONG) $(RACE) -skip $(OWNERS_MODEL) $(filter-out $(SIMULATIONS) $(COMMANDS),$(HAS_LONG))

# The long forms of the last two also run in fake time, and are many times slower with the race detector.
SIMULATIONS = $(FAKE_TIME) ./gateway/rate ./internal/feature/bootstrap

long-fake-time:
	$(RUN_LONG) -cpu 1 $(filter $(HAS_LONG),$(SIMULATIONS))

long-commands:
	$(RUN_LONG) $(COMMANDS)

# go test adds the parts of a duration such as 30m10m.
chaos: programs ## kill, wipe, fill, replace and move the voters of a cluster with 100 MB of data, and scale its edges, for CHAOS=60s under traffic; SEED= selects other faults
	GRAPEVINE_CHAOS=$(or $(CHAOS),60s) $(GO) test -count=1 -vet=off -timeout $(or $(CHAOS),60s)10m -v -run '^TestClusterChaos$$' ./cli/agent

# Both runs wait for half of their time.
fronts: ## the tests of the gateway in event loops, on net/http's server, and with the advised defaults
	@$(MAKE) -j2 -k front-loops front-nethttp advised-defaults

front-loops:
	GRAPEVINE_HTTP1_LOOPS=always $(GO) test -count=1 -vet=off -timeout 20m $(RUN_ONCE) $(GATEWAY_TESTS)

front-nethttp:
	GRAPEVINE_FRONT=nethttp $(GO) test -count=1 -vet=off -timeout 20m $(RUN_ONCE) $(GATEWAY_TESTS)

advised-defaults:
	GRAPEVINE_DEFAULTS=profile=resilient,retry=on $(GO) test -count=1 -vet=off -timeout 20m -cpu 1 -run 'Canar|Hold|Held|Release|Split|Queue' \
		./gateway/internal/tests/backends ./gateway/internal/tests/routing ./gateway/internal/upstream ./agent/agenttest

GATEWAY_TESTS = ./gateway/internal/tests/... ./gateway

# Other systems than Linux get the portable version of internal/base/socket.
portable: vet-tool ## test the request path and a cluster without the features of Linux, and vet all code for macOS
	GOOS=darwin GOARCH=arm64 .tools/vet ./...
	$(RUN_TESTS) -tags portable -short $(RUN_ONCE) $(REQUEST_PATH)
	$(RUN_TESTS) -tags portable -short -run '^(TestChangeIsServedEverywhere|TestLeaderStops)$$' ./agent/agenttest

# The tests of access rules, the cache and routing use sockets no differently from those of backends and protocols.
REQUEST_PATH = ./gateway/internal/tests/backends ./gateway/internal/tests/protocols ./gateway ./gateway/http1/... ./gateway/http2 ./gateway/stdhttp ./gateway/certs ./gateway/internal/tlsconn ./internal/base/socket

# precompile only fills the build cache for make race and make portable.
precompile:
	CGO_ENABLED=1 $(GO) list -p 1 -export -test $(RACE) $(call except,$(RACE_SKIP),./...) >/dev/null
	$(GO) list -p 1 -export -test -tags portable $(REQUEST_PATH) ./agent/agenttest >/dev/null

generated: programs ## the files with generated tests, with the seed SEED (1); SHORT=1 runs their short form
	$(if $(SHORT),,GRAPEVINE_RELEASES=1) $(RUN_TESTS) $(if $(SHORT),-short) $(call tests_in,$(GENERATED)) $(call packages_of,$(GENERATED))

seeds: ## run a cluster under the random faults of SEEDS (500) seeds, beginning with SEED (1); TWICE=1 compares two runs of each; DISKS=1 gives each disk faults; JOBS=
	$(GO) -C tools build -o '$(CURDIR)/.tools/seeds' ./seeds
	.tools/seeds -go '$(GO)' -first $(or $(SEED),1) -count $(or $(SEEDS),500) $(if $(TWICE),-twice) $(if $(DISKS),-disks) $(if $(JOBS),-jobs $(JOBS)) ./agent/agenttest

vulnerabilities: ## look for known vulnerabilities in the dependencies; needs Go's vulnerability database
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...

CONFORMANCE = bin/conformance

protocols: programs ## the public suites for HTTP/2 and the cache
	@mkdir -p $(CONFORMANCE)
	$(GO) build -modfile=tools/go.mod -o $(CONFORMANCE)/ github.com/summerwind/h2spec/cmd/h2spec
	GRAPEVINE_CONFORMANCE=$(CURDIR)/$(CONFORMANCE) $(GO) test -count=1 -vet=off -timeout 20m -run '^(TestH2spec|TestCacheConformance)$$' ./cli/agent

conformance: programs ## public test suites against a running agent: h2spec, gRPC interoperability, HTTP/2 servers, WebSockets, slow clients, the cache
	@mkdir -p $(CONFORMANCE)
	$(GO) build -modfile=tools/go.mod -o $(CONFORMANCE)/ github.com/summerwind/h2spec/cmd/h2spec google.golang.org/grpc/interop/client
	GRAPEVINE_CONFORMANCE=$(CURDIR)/$(CONFORMANCE) GRAPEVINE_LONG=1 $(GO) test -count=1 -timeout 20m -v -run '^(TestH2spec|TestGRPCConformance|TestCacheConformance|TestHTTP2Servers|TestSlowClients|TestWebSocketsOfAnAgentThatStops)$$' ./cli/agent
	GRAPEVINE_LONG=1 $(GO) test -count=1 -timeout 20m -v -run '^TestWebSocketIsTransparent$$' ./gateway/internal/tests/protocols

# The suite of Gateway API has its own module, because it needs client-go. Without optimization, that compiles much faster.
SUITE = $(GO) -C conformance/kubernetes
SUITE_FLAGS = -ldflags '-s -w' $(foreach prefix,k8s.io sigs.k8s.io github.com google.golang.org,-gcflags '$(prefix)/...=-N -l -dwarf=false')
# With the default address, no Gateway could have port 8080.
AGENT_FLAGS ?= --http 127.0.0.1:8080
SUITE_OUT = $(CURDIR)/bin/conformance-kubernetes
GATEWAY_CRDS = $$($(SUITE) mod download sigs.k8s.io/gateway-api && $(SUITE) list -m -f '{{.Dir}}' sigs.k8s.io/gateway-api)/config/crd/standard

conformance-kubernetes: servers ## the official suite of Gateway API against a real API server; TESTS='A|B' runs only these, UPDATE=1 updates the manual
	$(SUITE) test -c -vet=off $(SUITE_FLAGS) -o $(SUITE_OUT)/suite .
	$(SUITE) build $(SUITE_FLAGS) -o $(SUITE_OUT)/ sigs.k8s.io/gateway-api/conformance/echo-basic
	$(GO) build -ldflags '-s -w' -o $(SUITE_OUT)/ ./cli/agent ./internal/testing/kubetest/conformance
	$(SUITE_OUT)/conformance -agent $(SUITE_OUT)/agent -suite $(SUITE_OUT)/suite -echo $(SUITE_OUT)/echo-basic -crds "$(GATEWAY_CRDS)" \
		-out $(SUITE_OUT) $(if $(TESTS),-tests '$(TESTS)') $(if $(UPDATE),-update docs/reference/kubernetes.md) -- $(AGENT_FLAGS)

APPS = $(CURDIR)/.tools/apps

apps: programs ## an S3 server, etcd, git, gunicorn and Prometheus, directly and through the gateway; SIZE=short for smaller bodies
	@.ci/apps $(APPS)
	PATH="$(APPS)/debian/usr/bin:$(APPS)/conda/bin:$$PATH" GRAPEVINE_APPS=$(or $(SIZE),full) $(GO) test -count=1 -vet=off -parallel 5 -timeout 20m -v -run '^TestApps$$' ./cli/agent

DOTNET := $(CURDIR)/.tools/dotnet
.PHONY: dotnet
dotnet: programs ## the example and the guide for ASP.NET Core, also in rolling deploys; installs dotnet with micromamba
	test -x $(DOTNET)/lib/dotnet/dotnet || micromamba create -y -q -p $(DOTNET) --override-channels -c conda-forge dotnet=10
	export PATH="$(DOTNET)/lib/dotnet:$$PATH" DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE=true DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1 && dotnet --version && \
		$(GO) test -count=1 -vet=off -v -run 'TestDotnet|TestRolling|TestManual/docs/guides/aspnet|Test(Life|TokenTLS|Kill|Refused|Temporary|NoAgent)/dotnet' ./examples

allocs: ## the tests that count allocations, of which the race detector makes more
	$(GO) test -count=1 -run 'AllocatesNothing' ./gateway/...

vet-tool:
	$(GO) -C tools build -o '$(CURDIR)/.tools/vet' ./vet

# Lines that are older than LINT_BASE may still be packed, except in the production files of UNPACKED.
LINT_BASE = c334fdfc
UNPACKED = gateway/internal/httpcache gateway/plan internal/feature/queue internal/feature/queue/queueservice internal/feature/usage internal/feature/usage/usageservice
# Conditions that are older than TERMS_BASE may have four or more terms.
TERMS_BASE = c6fdca9b

# These tests are not cached, because they read files outside their module.
test-tools: ## test the module tools, and that the dashboard's built files are current
	$(GO) -C tools test -count=1 ./...

lint-lines:
	$(GO) -C tools build -o '$(CURDIR)/.tools/packed' ./packed
	.tools/packed -base $(LINT_BASE) $(UNPACKED)
	.tools/packed -terms -base $(TERMS_BASE)

lint: lint-lines vet-tool ## packed lines, this list, gofumpt, vet, staticcheck, deadcode, tidy, apidiff, actionlint
	@$(MAKE) >/dev/null
	@out=$$($(TOOL) gofumpt -l .); test -z "$$out" || { echo "gofumpt would change:"; echo "$$out"; exit 1; }
	.tools/vet ./...
	$(TOOL) staticcheck ./...
	@out=$$($(TOOL) deadcode -test ./...); test -z "$$out" || { echo "unreachable:"; echo "$$out"; exit 1; }
	$(GO) mod tidy -diff
	@GO='$(GO)' .ci/apidiff
	$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12 .github/workflows/*.yaml

fmt: ## format with gofumpt
	$(TOOL) gofumpt -l -w .

generate: ## build the dashboard, and write the generated reference pages anew
	cd tools && $(GO) generate ./...
	$(GO) generate ./...

screenshots: programs ## run the dashboard's browser tests, and save their screenshots in docs/images
	GRAPEVINE_SCREENSHOTS=$(CURDIR)/docs/images $(GO) test -count=1 -timeout 20m -v -run '^Test(Dashboard|FirstSteps)$$' ./agent/ui

fuzz: ## fuzz each target for FUZZTIME (10s); PACKAGES= names folders, FUZZCORPUS= keeps the corpus in another folder than Go's cache
	@GO='$(GO)' FUZZTIME=$(FUZZTIME) .ci/fuzz $(PACKAGES)

# These packages decide access, caching, billing, queues, certificates, voters, replication, routes and destinations.
DECIDING  = ./agent/access ./gateway/credentials ./gateway/tokens ./gateway/tenancy ./gateway/internal/httpcache
DECIDING += ./internal/feature/usage ./internal/feature/queue ./agent/acme ./gateway/certs ./agent/cluster ./kv/consensus ./kv
DECIDING += ./gateway/routing ./gateway/http1 ./gateway/internal/upstream ./gateway/health ./gateway/plan
DECIDING_TESTS = ./gateway ./gateway/internal/tests/... ./agent ./agent/api ./agent/agenttest

# A changed loop can allocate without end, so each process gets 4 GiB.
mutate: ## see whether the tests notice CHANGES (13) broken lines in each of PACKAGES; SEED= picks them, TESTS= has further packages with tests; ONLY= RUN=
	$(GO) -C tools build -o '$(CURDIR)/.tools/mutate' ./mutate
	ulimit -d 4194304; .tools/mutate -seed $(or $(SEED),1) -changes $(or $(CHANGES),13) -only '$(ONLY)' -run '$(RUN)' -unreached .tools/unreached.txt \
		-tests '$(or $(TESTS),$(DECIDING_TESTS))' $(or $(PACKAGES),$(DECIDING))

bench: ## run the Go benchmarks and compare them with bench/base.txt if it is there
	@GO='$(GO)' .ci/bench

bench-peers: build ## measure beside nginx, HAProxy, Traefik and Varnish; SWEEPS=16 DURATION=400ms PEERS= WORK= BEFORE= SMOKE= UPDATE=
	@.ci/peers $(CURDIR)/.tools/peers
	$(GO) build -o bin/bench ./bench
	PATH="$(CURDIR)/.tools/peers/bin:$$PATH" bin/bench $(if $(SWEEPS),-sweeps $(SWEEPS)) $(if $(DURATION),-duration $(DURATION)) $(if $(PEERS),-peers '$(PEERS)') \
		$(if $(WORK),-work '$(WORK)') $(if $(BEFORE),-before '$(BEFORE)') $(if $(SMOKE),-smoke) $(if $(UPDATE),-update)

# This base stays when the last release changes, so that small losses can't add up.
BENCH_BASE = 71d475a0

bench-release: build ## compare the main rows with the last release and a fixed base, and name each loss of more than 3 %; SWEEPS= DURATION= WORK=
	$(GO) build -o bin/bench ./bench
	status=0; for base in $(LAST_RELEASE) $(BENCH_BASE); do $(MAKE) bench-against BASE=$$base || status=1; done; exit $$status

bench-against:
	rm -rf .tools/bench-base && mkdir -p .tools/bench-base
	git archive $(BASE) | tar -x -C .tools/bench-base
	$(GO) -C .tools/bench-base build -ldflags '$(LDFLAGS) -X grapevine/cli.version=$(BASE)' -o '$(CURDIR)/bin/agent-before' ./cli/agent
	rm -rf .tools/bench-base
	bin/bench -before bin/agent-before -no-losses -peers grapevine,before -work '$(or $(WORK),^(http[12s]|announced|backend|two|token|features|routes|file|cache))' \
		$(if $(SWEEPS),-sweeps $(SWEEPS)) $(if $(DURATION),-duration $(DURATION))

bench-faults: build ## measure what sick instances cost clients, beside nginx and HAProxy; SMOKE= UPDATE=
	@.ci/peers $(CURDIR)/.tools/peers
	PATH="$(CURDIR)/.tools/peers/bin:$$PATH" $(GO) run ./bench/cluster -agent bin/agent -faults $(if $(SMOKE),-smoke) $(if $(UPDATE),-update)

bench-fleet: build ## measure the costs of a node in a growing cluster of real nodes, and fail unless it calms down; needs ip; NODES=30 PARTS=
	$(GO) run ./bench/cluster -agent bin/agent -fleet $(or $(NODES),30) $(if $(PARTS),-parts '$(PARTS)')

bench-upgrade: build ## count the requests and streams that an upgrade of the gateway costs, beside nginx
	$(GO) run ./bench/cluster -agent bin/agent -upgrade

bench-kubernetes: build servers ## measure new routes, changes and memory with Gateway API, beside Traefik; ROUTES=1000 PEERS= PATIENCE=30s
	@.ci/peers $(CURDIR)/.tools/peers
	$(GO) build -o bin/bench-cluster ./bench/cluster
	PATH="$(SERVERS)/bin:$(CURDIR)/.tools/peers/bin:$$PATH" bin/bench-cluster -agent bin/agent -crds "$(GATEWAY_CRDS)" \
		-routes $(or $(ROUTES),1000) -changes $(or $(ROUTES),1000) $(if $(PEERS),-peers '$(PEERS)') $(if $(PATIENCE),-patience $(PATIENCE))

clean: ## remove what build and run made
	rm -rf bin grapevine-data .demo .tools
