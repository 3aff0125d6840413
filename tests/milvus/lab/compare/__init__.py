"""Our query coordinator and Milvus' own, in turns, on the same data."""

# Here, since the command line lists them where pymilvus is not installed.
PARTS = ["loads", "small", "idle"]
