"""The sessions and locks of Milvus' roles, played by clients."""
