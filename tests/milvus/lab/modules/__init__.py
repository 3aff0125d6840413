"""Milvus 2.6 and 3.0, as far as their Go modules go: they have no whole server."""
