# Updates the commits to which the workflows' actions are pinned.
version: 2
updates:
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
