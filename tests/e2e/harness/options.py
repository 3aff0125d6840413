"""Types for the options of a command line."""


def positive(text: str) -> int:
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def seeds(text: str) -> list[int]:
    """Such as `1-20` or `3,5,8-10`."""
    ranges = [part.partition("-") for part in text.split(",")]
    found = [n for first, _, last in ranges for n in range(int(first), int(last or first) + 1)]
    if not found:
        raise ValueError(text)
    return list(dict.fromkeys(found))
