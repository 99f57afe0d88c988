# Every developer command. `make` is what CI runs.
SHELL := bash
PYTHON ?= python3
VENV := .venv/bin
export PYTHON

.DEFAULT_GOAL := all
.PHONY: all setup demo test test-rust test-python lint format docs site bench sim explore storm storm-coordinators proof-programs proof-boot proof-compose proof-today proof-packages proof-python proof-life proof-month proof-network proof-page proof-ports proof-low-data proof-kubectl proof-helm proof-openapi proof-restore proof-updates proof-cluster-update fuzz image images programs python-profile wheels help clean

all: lint test ## Everything CI runs: lint, then all tests

setup: ## Make the virtual environment, install dependencies, build the native extension
	@scripts/setup.sh

demo: setup ## A short story: a cluster, two devices, a web server that moves, and a container
	@$(VENV)/python scripts/demo.py

test: test-rust test-python ## All tests, Rust and Python

test-rust: setup
	cargo test --quiet --locked --workspace

test-python: setup
	@scripts/test.sh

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
	$(VENV)/python -m tests.bench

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

proof-programs: setup ## Deploy databases and web servers from Compose files, and look for their data after all that may happen (root)
	PROOF_PROGRAMS=1 $(VENV)/python -m pytest -q -s tests/integration/compose/test_real_programs.py

proof-compose: setup ## Deploy published Compose files with stand-in images, and count those that work (root) CASES=DIR [ONLY=name]
	PROOF_COMPOSE='$(or $(CASES),$(error name a folder of projects: CASES=DIR))' scripts/engines.sh $(VENV)/python -m pytest -q -s --tb=line tests/integration/compose/test_public_compose.py -k '$(ONLY)'

proof-boot: setup ## Install nodes and clusters in virtual machines with systemd, OpenRC and cron, and cut their power (root)
	PROOF_BOOT=1 $(VENV)/python -m pytest -q -s tests/integration/node/test_at_boot.py

proof-today: setup ## Type the README on Debian 13 with Docker and Podman, and cut the power (root, after make programs) [ONLY=docker-ana]
	PROOF_TODAY=1 $(VENV)/python -m pytest -q -s tests/integration/commands/test_today.py -k '$(ONLY)'

proof-packages: setup ## Import the most used packages of PyPI with the Python of both programs (after make programs)
	PROOF_PACKAGES=1 $(VENV)/python -m pytest -q tests/image/test_popular_packages.py

proof-python: setup ## Run Python programs on two one-file agents behind routers (root, after make image) [ONLY=dask]
	PROOF_PYTHON=1 $(VENV)/python -m pytest -q tests/fleet -k '$(ONLY)'

proof-life: setup ## Update, move, wipe and restore an application under steady writes, and count them (root)
	PROOF_PROGRAMS=1 $(VENV)/python -m pytest -q -s tests/integration/data/test_application_life.py

proof-month: BASE = swarmlet-programs/base:$(shell sha256sum <tests/fixtures/programs/base.sh | cut -c 1-12)
proof-month: setup ## Let three applications live a month, here and under Docker Compose (root, after make programs)
	docker image inspect $(BASE) >/dev/null 2>&1 || tests/fixtures/programs/base.sh $(BASE)
	PROOF_MONTH=$(BASE) STRATOSWARM=$(or $(STRATOSWARM),$(CURDIR)/dist/programs/stratoswarm) \
		scripts/engines.sh --image $(BASE) $(VENV)/python -m pytest -q -s tests/integration/compose/test_month.py

proof-network: BASE = swarmlet-programs/base:$(shell sha256sum <tests/fixtures/programs/base.sh | cut -c 1-12)
proof-network: ## Ask three nodes behind two routers 200 times a second, through updates, a move and failures (root)
	@SWARMLET_PROFILE=release scripts/setup.sh
	docker image inspect $(BASE) >/dev/null 2>&1 || tests/fixtures/programs/base.sh $(BASE)
	eval "$$(scripts/caddy.sh)" && PROOF_NETWORK=$(BASE) scripts/engines.sh --image $(BASE) \
		$(VENV)/python -m pytest -q -s tests/integration/network/test_network_proof.py

proof-page: BASE = swarmlet-programs/base:$(shell sha256sum <tests/fixtures/programs/base.sh | cut -c 1-12)
proof-page: setup ## Use the dashboard from the first minute to 305 devices (root, after make programs) [PICTURES=folder]
	docker image inspect $(BASE) >/dev/null 2>&1 || tests/fixtures/programs/base.sh $(BASE)
	PROOF_PAGE=$(BASE) STRATOSWARM=$(or $(STRATOSWARM),$(CURDIR)/dist/programs/stratoswarm) \
		scripts/engines.sh --image $(BASE) $(VENV)/python -m pytest -q -s tests/integration/dashboard/test_dashboard_proof.py

proof-clouds: setup ## Take half of the nodes away under a batch of 2,000 tasks, with stand-ins for the providers
	PROOF_CLOUDS=1 $(VENV)/python -m pytest -q -s tests/integration/joining/test_clouds.py

proof-ports: setup ## Ask a published port while a node is silent, and after the leader died
	PROOF_PORTS=1 $(VENV)/python -m pytest -q tests/integration/coordinators/test_coordinators_ports.py

proof-low-data: setup ## Count an idle node's bytes of a day at its interface, with and without low-data mode
	PROOF_LOW_DATA=1 $(VENV)/python -m pytest -q -s tests/integration/node/test_low_data_proof.py

proof-kubectl: setup ## Do what people do with kubectl, in version 1.20 and the newest, and print what works
	eval "$$(scripts/kubectl.sh)" && PROOF_KUBECTL=1 $(VENV)/python -m pytest -q -s tests/integration/kube/test_kubectl_verbs.py

proof-helm: setup ## Install, upgrade, roll back and uninstall charts with Helm 3 and 4 [CHARTS=folder]
	@test -d "$(CHARTS)" || { echo "name a folder of unpacked charts: make proof-helm CHARTS=DIR" >&2; exit 2; }
	eval "$$(scripts/kubectl.sh --helm-4)" && PROOF_CHARTS="$(abspath $(CHARTS))" scripts/engines.sh $(VENV)/python -m pytest -q -s tests/integration/kube/test_helm_charts.py

proof-openapi: setup ## Let Schemathesis compare the answers of a coordinator with its OpenAPI document [EXAMPLES=10]
	test -x build/schemathesis/bin/st || { $(PYTHON) -m venv build/schemathesis && build/schemathesis/bin/pip install -q schemathesis==4.32.5; }
	SCHEMATHESIS=$(CURDIR)/build/schemathesis/bin/st EXAMPLES=$(EXAMPLES) unshare --net $$([ $$(id -u) = 0 ] || echo --map-root-user) \
		sh -c 'ip link set lo up && $(VENV)/python -m pytest -q -s tests/integration/dashboard/test_openapi.py'

proof-restore: setup ## Restore a cluster of three coordinators elsewhere, and start the old ones again
	PROOF_RESTORE=1 $(VENV)/python -m pytest -q tests/integration/coordinators/test_outranked.py

proof-updates: setup ## Update forty agents by waves under work, and kill one at each step of an update (root, after make image)
	PROOF_UPDATES=1 $(VENV)/python -m pytest -q -s tests/image/test_program_updates_proof.py

proof-cluster-update: setup ## Update three coordinators and a single one under writes, also to broken versions (after make images)
	PROOF_UPDATES=1 $(VENV)/python -m pytest -q -s tests/image/test_cluster_update_proof.py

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
