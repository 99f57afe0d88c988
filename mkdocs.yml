# The manual: `make site`. Paths begin at the root of the repository (scripts/site_files.py).
site_name: Swarmlet
site_dir: build/site
use_directory_urls: false # the pages also work from a folder, without a server
hooks: [scripts/site_files.py]
theme:
  name: readthedocs
  highlightjs: false # it would come from another site
extra_css: [docs/site.css]
markdown_extensions:
  - toc: {permalink: true}
not_in_nav: docs/adr/0*.md
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - Start:
      - What Swarmlet is: README.md
      - Contents: docs/index.md
      - Install: deploy/README.md
      - Tutorial: docs/tutorial.md
  - Concepts:
      - Nodes: docs/nodes.md
      - Workloads and applications: docs/workloads.md
      - Placement: docs/placement.md
      - Volumes: docs/data.md
      - Low-data mode: docs/low-data.md
      - Ports: docs/ports.md
      - Names: docs/names.md
      - Domains and HTTPS: docs/domains.md
      - Security: SECURITY.md
  - Guides:
      - Add devices: docs/joining.md
      - Nodes in clouds: docs/clouds.md
      - Compose: docs/compose.md
      - Kubernetes: docs/kubectl.md
      - Programs and scripts: docs/scripts.md
      - Rollouts: docs/rollouts.md
      - Images: docs/images.md
      - Results of tasks: docs/results.md
      - Schedules: docs/schedules.md
      - Devices, folders and GPUs: docs/devices.md
      - Privileged apps: docs/privileged.md
      - Secrets: docs/secrets.md
      - Output, exec and cp: docs/inspecting.md
      - Application backups: docs/backups.md
      - Off-site copies: docs/offsite.md
      - Python library: docs/library.md
      - Python functions: docs/functions.md
      - Dask: docs/dask.md
  - Operate:
      - Users: docs/remote.md
      - Several coordinators: docs/coordinators.md
      - Dashboard: docs/dashboard.md
      - Notifications: docs/notifications.md
      - Monitoring: deploy/prometheus/README.md
      - Upgrades: docs/upgrade.md
      - Cluster recovery: docs/recovery.md
      - Clocks: docs/clocks.md
      - Troubleshooting: docs/troubleshooting.md
  - Reference:
      - Commands: docs/commands.md
      - Deploy file: docs/deploying.md
      - Settings: docs/operations.md
      - HTTP API: docs/api.md
      - OpenAPI: openapi.json
      - Errors: docs/errors.md
      - Limits: docs/limits.md
      - Changelog: CHANGELOG.md
  - Develop:
      - Architecture: ARCHITECTURE.md
      - Contributing: CONTRIBUTING.md
      - Glossary: docs/glossary.md
      - Protocol: docs/protocol.md
      - Requirements: docs/requirements.md
      - Decisions: docs/adr/README.md
      - Benchmarks: docs/benchmarks.md
