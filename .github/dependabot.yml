version: 2
updates:
  - package-ecosystem: gomod
    # Most nested modules build against the root module, so one pull request must update them all.
    directories: [/, /deploy, /examples/*, /test/bench, /test/e2e/outside, /test/lab/plot, /test/tools]
    schedule:
      interval: monthly
    cooldown:
      default-days: 7 # leaves time for a malicious release to be noticed
    groups:
      modules:
        patterns: ["*"]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
