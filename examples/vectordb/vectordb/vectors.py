"""Reads and checks vectors."""

import importlib.metadata
from pathlib import Path
from tokenize import TokenError

import numpy as np

from .store import Array

# Squared distances between larger numbers could overflow a float32.
MAGNITUDE_MAX = 1e15


def digits() -> Array:
    """UCI's Optical Recognition of Handwritten Digits, by E. Alpaydin: 1,797 images of 8 by 8."""
    package = importlib.metadata.distribution("scikit-learn")
    file = package.locate_file("sklearn/datasets/data/digits.csv.gz")
    return checked(np.loadtxt(str(file), delimiter=",")[:, :-1])


def read(file: Path, dimension: int | None = None) -> Array:
    try:
        if not file.stat().st_size:
            raise ValueError("the file is empty")
        if reader := {".npy": npy, ".fvecs": fvecs}.get(file.suffix.lower()):
            return checked(reader(file), dimension)
        raise ValueError("only .npy and .fvecs files can be read")
    except (OSError, ValueError) as error:
        raise ValueError(f"{file}: {getattr(error, 'strerror', error)}") from None


def npy(file: Path) -> Array:
    try:
        return np.lib.format.open_memmap(file, "r")
    except (ValueError, SyntaxError, TypeError, OverflowError, TokenError) as error:
        raise ValueError(f"the file is cut, or is no NumPy array of numbers ({error})") from None


def fvecs(file: Path) -> Array:
    """Each vector is its dimension as an int32, then that many float32."""
    words = np.fromfile(file, "<i4")
    if not len(words) or words[0] <= 0:
        raise ValueError("the file does not begin with a dimension")
    width = int(words[0]) + 1
    if len(others := np.flatnonzero(words[::width] != words[0])):
        at = others[0]
        raise ValueError(f"vector {at} has {words[at * width]} dimensions, not {words[0]}")
    if file.stat().st_size % (4 * width):
        raise ValueError(f"the file is cut in vector {len(words) // width}")
    return words.reshape(-1, width)[:, 1:].view("<f4")


def checked(vectors: Array, dimension: int | None = None) -> Array:
    if vectors.ndim != 2 or vectors.dtype.kind not in "fiu":
        raise ValueError(f"expected rows of numbers, not {vectors.dtype} of shape {vectors.shape}")
    if not vectors.size:
        raise ValueError("there are no vectors")
    if dimension and vectors.shape[1] != dimension:
        raise ValueError(f"the vectors have {vectors.shape[1]} dimensions, not {dimension}")
    with np.errstate(over="ignore"):
        vectors = np.ascontiguousarray(vectors, "<f4")
    if len(bad := np.flatnonzero(~(np.abs(vectors) <= MAGNITUDE_MAX).all(axis=1))):
        raise ValueError(f"vector {bad[0]} has a NaN, or a number beyond {MAGNITUDE_MAX:g}")
    return vectors
