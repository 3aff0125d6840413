"""A Milvus that has data moves from etcd to Quorate, and back."""
