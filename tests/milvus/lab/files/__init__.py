"""`quorate milvus verify` and the guards that use it, beside the files of a real Milvus."""
