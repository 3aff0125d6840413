"""Random and fixed calls for two stores, and the comparison of their answers."""
