"""One round of drawn faults under etcd's own robustness tests."""

LEAST_WRITES = 100
