"""What the suites with real programs share. tests/e2e/README.md describes it."""
