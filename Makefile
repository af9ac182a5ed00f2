# Atoll. `make demo` runs three zones on this machine; `make test` runs all that CI runs.
SHELL := /bin/bash -o pipefail
.SHELLFLAGS := -eu -o pipefail -c
GO    ?= go
BIN   := bin/atoll
IMAGE ?= localhost/atoll:dev
SEEDS ?= 100
PG_BIN ?= /usr/lib/postgresql/15/bin
GO_FLAGS := -trimpath

.PHONY: up down build image kube-up kube-down demo deps deps-test deps-kube check test test-unit test-race test-sim test-e2e sim sim-planted bench lint clean fuzz nemesis saturate

build: ## bin/atoll
	$(GO) build $(GO_FLAGS) -o $(BIN) ./node/cmd/atoll

demo: deps build ## three zones on this machine, a process per node, until Ctrl-C
	./$(BIN) demo

deps: ## a C compiler (for PostgreSQL's parser) and psql/pgbench, installed if they are missing
	@.ci/deps

up: deps deps-kube ## Kubernetes of three zones on this machine, and pulumi up of Atoll on it (root; the first time builds Kubernetes)
	infra/local/up.sh up

down: ## end both, and remove all of it, volumes included
	infra/local/up.sh down

deps-kube: ## what the local Kubernetes needs: containerd, runc, CNI plugins, nftables
	@.ci/deps kube

# The go command knows when these are up to date.
.PHONY: bin/atoll-image bin/localkube
bin/atoll-image:
	$(GO) build -C infra $(GO_FLAGS) -o ../$@ ./image/cmd/atoll-image
bin/localkube:
	$(GO) build -C infra $(GO_FLAGS) -o ../$@ ./local/cmd/localkube

image: deps bin/atoll-image bin/localkube ## bin/atoll-image.tar, an OCI image, given to the local Kubernetes if it is up (ARCH=arm64 needs a cross compiler)
	bin/atoll-image $(if $(ARCH),--arch $(ARCH)) --name $(IMAGE) -o bin/atoll-image.tar
	$(if $(filter-out $(shell $(GO) env GOHOSTARCH),$(ARCH)),,bin/localkube load --if-up bin/atoll-image.tar)

kube-up: deps-kube bin/localkube ## a real Kubernetes of three zones on this machine (root; builds it the first time: some 22 minutes of CPU)
	bin/localkube up

kube-down: bin/localkube ## end it and remove all of it, volumes included
	bin/localkube down

deps-test: ## the same, and drivers that the end-to-end tests use
	@.ci/deps test

test: deps-test build ## everything that fits in CI
	.ci/test

check: ## for everyday work: formatting, go vet and the unit tests of the database
	@test -z "$$(gofmt -l node topology)" || { gofmt -l node topology; echo "gofmt: run gofmt -w on these"; exit 1; }
	$(GO) vet ./node/... ./topology/...
	$(GO) test -short $$($(GO) list ./node/... ./topology/... | grep -v /node/sim)

test-unit:
	$(GO) test ./...

test-race:
	$(GO) test -race -short ./...

sim: ## whole clusters on virtual time: make sim SEEDS=1000 [SEED=first] [REPEAT=n]
	$(GO) test ./node/sim -count=1 -timeout 55m -run TestSeeds -v -args -seeds=$(SEEDS) $(if $(SEED),-seed=$(SEED)) $(if $(REPEAT),-repeat=$(REPEAT)) | grep -v '^=== '

sim-planted: ## the bugs that are planted to show that the checkers bite, each looked for in up to a hundred seeds
	$(GO) test ./node/sim -count=1 -timeout 55m -run TestPlanted -v -args -hundred | grep -v '^=== '

test-e2e: deps-test build ## the real binary, real processes, psql and pgbench, the local Kubernetes, its zones lost (make up is part of it)
	$(GO) test ./tests/... -count=1 -timeout 30m -v
	$(GO) test -C infra -count=1 -timeout 30m -v ./tests/...
	$(MAKE) zone-test

nemesis: deps build ## applications at every isolation level while nodes are lost and tables change: make nemesis [FOR=10m] [SEED=n]
	$(GO) test ./tests/e2e -count=1 -timeout 0 -run '^TestNemesis$$' -v -args -nemesis $(or $(FOR),10m) -nemesis-seed $(or $(SEED),0) | grep -v '^=== '

saturate: deps build ## 64 clients sort and join on all cores, and no lease may move: make saturate [FOR=10m]
	$(GO) test ./tests/e2e -count=1 -timeout 0 -run '^TestSaturatedCores$$' -v -args -saturate $(or $(FOR),10m) | grep -v '^=== '

# The stack has three zones; the kit replaces one of them by the fourth.
zone-test: build ## lose zones of a stack in every way its platform can, under load: STACK=local (as root; deploys it), or one that is up
	cd tests/zonefailure/terratest && STACK=$(or $(STACK),local) ZONES=$${ZONES:-us-a,us-b,us-c,us-d} $(GO) test -count=1 -timeout 60m -v $(if $(RUN),-run '$(RUN)') ./...

fuzz: deps-test build ## random statements, by sqlsmith and in pairs that must agree: make fuzz [FOR=10m] [SEED=n]
	$(GO) test ./tests/fuzz -count=1 -timeout 0 -v -args -for=$(or $(FOR),10m) -seed=$(or $(SEED),$$RANDOM) | grep -v '^=== '
	$(GO) test ./tests/pgdiff -run TestTwins -count=1 -timeout 0 -v -args -for=$(or $(FOR),10m) -twins=100000000 -seed=$(or $(SEED),$$RANDOM) | grep -v '^=== '

bench: deps build ## pgbench beside PostgreSQL with two synchronous standbys, as ratios
	$(GO) run ./tests/bench -pg-bin $(PG_BIN)

lint: ## formatting, go vet, functions that nothing calls, and golangci-lint if it is installed
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { gofmt -l $$(git ls-files '*.go'); echo "gofmt: run gofmt -w on these"; exit 1; }
	$(GO) vet ./...
	$(GO) tool -modfile=.ci/tools.mod deadcode -test $$($(GO) list ./... | grep -v /tests/zonefailure)
	@command -v golangci-lint >/dev/null && golangci-lint run || echo "golangci-lint is not installed"

clean:
	rm -rf bin
