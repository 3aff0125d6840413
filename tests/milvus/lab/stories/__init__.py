"""Random stories of a pymilvus user, judged by a model and by Milvus' own query coordinator."""
