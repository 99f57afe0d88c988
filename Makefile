# Every developer command; `make help` lists them.
SHELL := bash
PYTHON ?= python3
VENV := .venv/bin
export PYTHON

.DEFAULT_GOAL := all
.PHONY: all setup demo install test test-all test-rust test-python lint format docs site bench sim explore storm storm-coordinators proof fuzz image images programs python-profile wheels help clean

all: lint test ## Lint, then the quick tests

setup: ## Make the virtual environment, install dependencies, build the native extension
	@scripts/setup.sh

demo: setup ## A short story: a cluster, two devices, a web server that moves, and a container
	@$(VENV)/python scripts/demo.py

install: ## Install stratoswarm and swarmlet, without Docker: make install [PROCESSORS=arm64] [PREFIX=~/.local]
	@PREFIX='$(PREFIX)' scripts/install.sh $(PROCESSORS)

test: test-rust test-python ## The quick tests, Rust and Python, without root or a container engine

test-all: setup $(if $(ONLY),,test-rust) ## All tests except the proofs (root): make test-all [ONLY="compose data"]
	@eval "$$(scripts/kubectl.sh && scripts/caddy.sh && scripts/restic.sh)" && $(VENV)/python -m tests.tiers.run all $(ONLY)

test-rust: setup
	cargo test --quiet --locked --workspace

test-python: setup
	@$(VENV)/python -m tests.tiers.run quick

lint: setup ## Formatters, linters, types, import contracts, stubs, licences
	@scripts/lint.sh

format: setup ## Format Python and Rust
	$(VENV)/ruff format .
	$(VENV)/ruff check --fix .
	cargo fmt --all

docs: setup ## Write the generated documents (commands, settings, errors, the deploy file's schema)
	$(VENV)/python scripts/docs.py

site: setup ## Build the manual into build/site; a broken link fails it
	$(VENV)/mkdocs build --strict

bench: ## Measure the programs and the image, with peers in the same run; writes docs/benchmarks.md
	@SWARMLET_PROFILE=release scripts/setup.sh
	@scripts/programs.sh here
	eval "$$(scripts/caddy.sh && scripts/restic.sh)" && $(VENV)/python -m tests.bench

sim: setup ## Replay one simulation: make sim SEED=123
	PYTHONHASHSEED=0 $(VENV)/python -m pytest -q tests/sim --seed $(or $(SEED),0)
	SWARMLET_SEED=$(or $(SEED),0) cargo test --quiet --locked -p swarmlet-core --test mesh_sim -- --nocapture

explore: setup ## Try properties and simulations with new random inputs: make explore [TIMES=10] [TESTS=tests/sim] [SEED=n]
	PYTHONHASHSEED=0 $(VENV)/python -m pytest -q --explore $(or $(TIMES),10) --seed $(or $(SEED),fresh) $(or $(TESTS),tests/unit tests/native tests/sim)

storm: setup ## Kill, cut and fill a cluster under work and count what runs: make storm SECONDS=3600 SEED=7 (root)
	STORM_SECONDS=$(or $(SECONDS),120) $(VENV)/python -m pytest -q -s tests/integration/node/test_storm.py --seed $(or $(SEED),fresh)

storm-coordinators: setup ## Cut, end and restore coordinators, fill their disks, turn their clocks: make storm-coordinators SECONDS=3600 SEED=7 (root)
	STORM_SECONDS=$(or $(SECONDS),300) STORM_FAULTS=$(FAULTS) $(VENV)/python -m pytest -q -s --seed $(or $(SEED),fresh) \
		$(if $(FAULTS),,tests/integration/coordinators/test_coordinators_apart.py::test_a_node_that_votes_suffers_as_coordinators_do) \
		tests/integration/coordinators/test_coordinators_storm.py

proof: setup ## Run the long proofs that have not passed yet, or some: make proof [ONLY="boot helm"]; ONLY=--list describes them
	@$(VENV)/python -m tests.tiers.prove $(ONLY)

fuzz: ## Fuzz every parser of the native core for some seconds each: make fuzz SECONDS=300 [TARGET=packet]
	@scripts/fuzz.sh $(or $(SECONDS),20) $(TARGET)

image: ## Build the agent's container image for this machine and hold it to its budget
	@scripts/image.sh agent here

images: ## Build every image: the agent for three platforms, the coordinator for two
	@scripts/image.sh agent linux/amd64 linux/arm64 linux/arm/v7
	@scripts/image.sh coordinator linux/amd64 linux/arm64

programs: ## Build, sign and try the one-file programs in dist/programs: make programs [PROCESSORS=here]
	@scripts/programs.sh $(PROCESSORS)

python-profile: ## Count anew which code of CPython is hot, after a change of its version: image/python_profile.tar.xz
	. scripts/image_lock.sh && scripts/buildx.sh && scripts/image_base.sh debian:trixie-slim && \
		docker run --rm --volume "$(CURDIR)/image:/image" "$$(docker buildx build --quiet --load --target sources .)" \
		/image/train_python.sh /sources /image

wheels: ## Build the wheels for six platforms in Docker, with what they need from PyPI, and verify them
	@wheels/make.sh $(PLATFORM)

help: ## Show this list
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sort | awk -F ':.*## ' '{printf "  make %-18s %s\n", $$1, $$2}'

clean: ## Remove everything that was built here
	rm -rf target .venv dist build swarmlet/_native*.so .pytest_cache .mypy_cache .ruff_cache
