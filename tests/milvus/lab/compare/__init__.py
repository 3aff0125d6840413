"""Our query coordinator and Milvus' own, in turns, on the same data."""
