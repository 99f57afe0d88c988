# The manual: `make site`. Paths begin at the root of the repository (scripts/site_files.py).
site_name: Swarmlet
site_dir: build/site
use_directory_urls: false # the pages also work from a folder; only search needs a server
hooks: [scripts/site_files.py]
theme:
  name: material
  font: false # it would come from another site
  icon: {logo: material/hexagon-multiple}
  features: [content.code.copy, navigation.footer, navigation.tabs, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}
plugins: [search]
extra_css: [docs/site.css]
markdown_extensions:
  - toc: {permalink: true}
  - pymdownx.highlight
  - pymdownx.superfences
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
      - Comparison: docs/start/comparison.md
  - Concepts:
      - Nodes: docs/concepts/nodes.md
      - Workloads and apps: docs/concepts/workloads.md
      - Placement: docs/concepts/placement.md
      - Volumes: docs/concepts/data.md
      - Low-data mode: docs/concepts/low-data.md
      - Updates in kilobytes: docs/concepts/deltas.md
      - Published ports: docs/concepts/ports.md
      - Service names: docs/concepts/names.md
      - Domains and HTTPS: docs/concepts/domains.md
      - Security: SECURITY.md
  - Guides:
      - Add nodes: docs/guides/joining.md
      - Cloud machines: docs/guides/clouds.md
      - Compose: docs/guides/compose.md
      - Fleets: docs/guides/fleets.md
      - Kubernetes: docs/guides/kubectl.md
      - Programs and scripts: docs/guides/scripts.md
      - Updates and rollbacks: docs/guides/rollouts.md
      - Images: docs/guides/images.md
      - Task results: docs/guides/results.md
      - Schedules: docs/guides/schedules.md
      - Host folders, devices and GPUs: docs/guides/devices.md
      - Privileged apps: docs/guides/privileged.md
      - Secrets: docs/guides/secrets.md
      - Logs, exec and cp: docs/guides/inspecting.md
      - App backups: docs/guides/backups.md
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
      - Scripting: docs/reference/scripting.md
      - Updates of workloads: docs/reference/rollouts.md
      - Fleets: docs/reference/fleets.md
      - Backups, restores and moves: docs/reference/backups.md
      - Python functions: docs/reference/functions.md
      - Limits: docs/reference/limits.md
      - How upgrades work: docs/reference/upgrades.md
      - Changelog: CHANGELOG.md
  - Develop:
      - Architecture: ARCHITECTURE.md
      - Contributing: CONTRIBUTING.md
      - Glossary: docs/develop/glossary.md
      - Protocol: docs/develop/protocol.md
      - Requirements: docs/develop/requirements.md
      - Decisions: docs/adr/README.md
      - Benchmarks: docs/benchmarks.md
