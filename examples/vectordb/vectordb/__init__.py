"""A small vector database on Quorate."""

import os

# Its processes share one machine, and each already searches in several threads.
os.environ.setdefault("OMP_NUM_THREADS", "1")
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
