"""A Milvus that is written to while things happen to it. Each case has a cluster of its own."""

# Here, since the command line lists them where pymilvus is not installed.
CASES = [
    "growing",
    "index",
    "balance",
    "collected",
    "released",
    "fresh",
    "added",
    "unsubscribed",
    "reversals",
    "reloaded",
    "kills",
    "killed",
    "short",
    "replicas",
    "restarts",
    "memory",
    "differences",
    "too-large",
    "away-data",
    "away-root",
    "versions-beside",
    "versions-after",
    "upgrade",
]
