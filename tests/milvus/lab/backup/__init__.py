"""Restores, with a real Milvus, a real MinIO and the real Woodpecker."""
