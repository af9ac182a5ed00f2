# `make help` lists the targets. CONTRIBUTING.md says which tests to run, and how long they take.
SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
IMAGE ?= localhost/atoll:dev
SEEDS ?= 100
PG_BIN ?= /usr/lib/postgresql/15/bin
# Builds, linters and tests share the build cache only if all of them trim paths.
export GOFLAGS := $(filter-out -trimpath,$(shell go env GOFLAGS 2>/dev/null)) -trimpath

.PHONY: help
help:
	@awk -F ':.*## ' '/^##@ / { print "\n" substr($$0, 5) } /^[a-z0-9-]+:.*## / { printf "  %-12s %s\n", $$1, $$2 }' Makefile

##@ Every day
.PHONY: check lint build demo clean

check: ## format, lint and unit tests of the database
	.ci/lint database
	.ci/test quick

lint: ## format and lint of all modules
	.ci/lint

build: ## bin/atoll
	go build -o bin/atoll ./node/cmd/atoll

demo: deps build ## three zones on this machine, a process per node, until Ctrl-C
	./bin/atoll demo

clean: ## remove bin/
	rm -rf bin

##@ Test suites (SAMPLE=1 runs only the part of a suite that CI runs)
.PHONY: test test-all test-unit test-race test-infra test-sim test-pgdiff test-fuzz test-e2e test-kube test-regress test-apps test-orms
suite = .ci/test $(if $(SAMPLE),--sample) $(@:test-%=%)

test: deps-test build ## what CI runs: lint, unit tests, and a sample of each long suite
	.ci/test --sample

test-all: deps-test build ## lint and every suite in full
	.ci/test

test-unit: deps ## all unit and scenario tests of the database
	$(suite)

test-race: deps ## their short forms, with the race detector
	$(suite)

test-infra: ## the Pulumi program, on mocks
	$(suite)

test-sim: deps ## whole clusters on virtual time, in every mix of faults, and the planted bugs
	$(suite)

test-pgdiff: deps-test build ## the same statements on Atoll and on PostgreSQL
	$(suite)

test-fuzz: deps-test build ## random statements
	$(suite)

test-e2e: deps-test build ## real processes, real clients, lost zones
	$(suite)

test-kube: deps build ## the local Kubernetes, Atoll on it, and its zones lost (root)
	$(suite)

test-regress: deps-test build ## PostgreSQL's regression scripts, scored: [PGSRC=its source] [ONLY=a,b] [DETAILS=file] [REWRITE=1]
	$(suite)

test-orms: deps build ## programs with Django, Rails, GORM and other frameworks: [RUN=program]
	$(suite)

test-apps: deps-test build ## the schemas of applications, beside PostgreSQL: CORPUS=folder [RUN=application]
	$(if $(CORPUS),,$(error CORPUS is not set; CONTRIBUTING.md says how to fill the folder))
	go test ./tests/apps -count=1 -timeout 60m -v -run 'TestApplications/$(RUN)' -args -corpus=$(abspath $(CORPUS)) | grep -v '^=== '

##@ Search longer, repeat a failure, measure
.PHONY: sim sim-planted nemesis fuzz saturate zone-test bench

sim: ## seeds of the simulator: [SEEDS=100] [SEED=first] [REPEAT=n]
	go test -tags planted ./node/sim -count=1 -timeout 55m -run TestSeeds -v -args -seeds=$(SEEDS) $(if $(SEED),-seed=$(SEED)) $(if $(REPEAT),-repeat=$(REPEAT)) | grep -v '^=== '

sim-planted: ## look for each planted bug in up to a hundred seeds
	go test -tags planted ./node/sim -count=1 -timeout 55m -run TestPlanted -v -args -hundred | grep -v '^=== '

nemesis: deps build ## applications at every isolation level while nodes are lost and tables change: [FOR=10m] [SEED=n]
	go test ./tests/e2e -count=1 -timeout 0 -run '^TestNemesis$$' -v -args -nemesis $(or $(FOR),10m) -nemesis-seed $(or $(SEED),0) | grep -v '^=== '

fuzz: deps-test build ## random statements, by sqlsmith and in pairs that must agree: [FOR=10m] [SEED=n]
	go test ./tests/fuzz -count=1 -timeout 0 -v -args -for=$(or $(FOR),10m) -seed=$(or $(SEED),$$RANDOM) | grep -v '^=== '
	go test ./tests/pgdiff -run TestTwins -count=1 -timeout 0 -v -args -for=$(or $(FOR),10m) -twins=100000000 -seed=$(or $(SEED),$$RANDOM) | grep -v '^=== '

saturate: deps build ## 64 clients sort and join on all cores, and no lease may move: [FOR=10m]
	go test ./tests/e2e -count=1 -timeout 0 -run '^TestSaturatedCores$$' -v -args -saturate $(or $(FOR),10m) | grep -v '^=== '

# The stack has three zones; the suite replaces one of them by the fourth.
zone-test: build ## lose zones of a stack under load: [STACK=local] (root; deploys it) or one that is up; [RUN=pattern]
	cd tests/zonefailure/terratest && STACK=$(or $(STACK),local) ZONES=$${ZONES:-us-a,us-b,us-c,us-d} go test -count=1 -timeout 60m -v $(if $(RUN),-run '$(RUN)') ./...

bench: deps build ## pgbench beside PostgreSQL with two synchronous standbys, as ratios
	go run ./tests/bench -pg-bin $(PG_BIN)

##@ Kubernetes on this machine (root; the first time builds Kubernetes, some 25 minutes of CPU)
.PHONY: up down kube-up kube-down image bin/atoll-image bin/localkube

up: deps deps-kube ## Kubernetes of three zones, and pulumi up of Atoll on it
	infra/local/up.sh up

down: ## end both, and remove all of it, volumes included
	infra/local/up.sh down

kube-up: deps-kube bin/localkube ## only the Kubernetes
	bin/localkube up

kube-down: bin/localkube ## end it and remove all of it, volumes included
	bin/localkube down

image: deps bin/atoll-image bin/localkube ## bin/atoll-image.tar, loaded into the Kubernetes if that is up (no root; ARCH=arm64 needs a cross compiler)
	bin/atoll-image $(if $(ARCH),--arch $(ARCH)) --name $(IMAGE) -o bin/atoll-image.tar
	$(if $(filter-out $(shell go env GOHOSTARCH),$(ARCH)),,bin/localkube load --if-up bin/atoll-image.tar)

# The go command knows when these are up to date.
bin/atoll-image:
	go build -C infra -o ../$@ ./image/cmd/atoll-image
bin/localkube:
	go build -C infra -o ../$@ ./local/cmd/localkube

##@ Tools (the targets above call these; without root they print the command that installs them)
.PHONY: deps deps-test deps-kube

deps: ## a C compiler for PostgreSQL's parser, psql and pgbench
	@.ci/deps

deps-test: ## the same, and the drivers and sqlsmith that tests use
	@.ci/deps test

deps-kube: ## containerd, runc, CNI plugins, nftables
	@.ci/deps kube
