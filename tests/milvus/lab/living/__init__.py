"""A Milvus that is written to while things happen to it."""
