# Pinned by hash and by version; this says when there are newer ones, a week after they appeared.
version: 2
updates:
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/build-image, /.github/actions/toolchain]
    schedule: { interval: weekly }
    cooldown: { default-days: 7 }
    groups: { actions: { patterns: ["*"] } }
  - package-ecosystem: cargo
    directory: /
    schedule: { interval: weekly }
    cooldown: { default-days: 7 }
    groups: { crates: { patterns: ["*"] } }
  - package-ecosystem: pip
    directories: [/, /.github/requirements]
    schedule: { interval: weekly }
    cooldown: { default-days: 7 }
    groups: { python: { patterns: ["*"] } }
