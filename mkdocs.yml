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
      - Tutorial: docs/start/tutorial.md
  - Concepts:
      - Nodes: docs/concepts/nodes.md
      - Workloads and applications: docs/concepts/workloads.md
      - Placement: docs/concepts/placement.md
      - Volumes: docs/concepts/data.md
      - Low-data mode: docs/concepts/low-data.md
      - Ports: docs/concepts/ports.md
      - Names: docs/concepts/names.md
      - Domains and HTTPS: docs/concepts/domains.md
      - Security: SECURITY.md
  - Guides:
      - Add devices: docs/guides/joining.md
      - Nodes in clouds: docs/guides/clouds.md
      - Compose: docs/guides/compose.md
      - Kubernetes: docs/guides/kubectl.md
      - Programs and scripts: docs/guides/scripts.md
      - Rollouts: docs/guides/rollouts.md
      - Images: docs/guides/images.md
      - Results of tasks: docs/guides/results.md
      - Schedules: docs/guides/schedules.md
      - Devices, folders and GPUs: docs/guides/devices.md
      - Privileged apps: docs/guides/privileged.md
      - Secrets: docs/guides/secrets.md
      - Output, exec and cp: docs/guides/inspecting.md
      - Application backups: docs/guides/backups.md
      - Off-site copies: docs/guides/offsite.md
      - Python library: docs/guides/library.md
      - Python functions: docs/guides/functions.md
      - Dask: docs/guides/dask.md
  - Operate:
      - Users: docs/operate/remote.md
      - Several coordinators: docs/operate/coordinators.md
      - Dashboard: docs/operate/dashboard.md
      - Notifications: docs/operate/notifications.md
      - Monitoring: deploy/prometheus/README.md
      - Upgrades: docs/operate/upgrade.md
      - Cluster recovery: docs/operate/recovery.md
      - Clocks: docs/operate/clocks.md
      - Troubleshooting: docs/operate/troubleshooting.md
  - Reference:
      - Commands: docs/reference/commands.md
      - Deploy file: docs/reference/deploying.md
      - Settings: docs/reference/operations.md
      - HTTP API: docs/reference/api.md
      - OpenAPI: openapi.json
      - Errors: docs/reference/errors.md
      - Limits: docs/reference/limits.md
      - Changelog: CHANGELOG.md
  - Develop:
      - Architecture: ARCHITECTURE.md
      - Contributing: CONTRIBUTING.md
      - Glossary: docs/develop/glossary.md
      - Protocol: docs/develop/protocol.md
      - Requirements: docs/develop/requirements.md
      - Decisions: docs/adr/README.md
      - Benchmarks: docs/benchmarks.md
