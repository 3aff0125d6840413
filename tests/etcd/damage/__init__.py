"""Histories of etcd, damage to their directories, and the judge of what is read there."""
