"""How a test fails, under pytest and without it."""


class Failed(Exception):
    """What was to be shown does not hold."""


def require(holds: object, otherwise: str) -> None:
    if not holds:
        raise Failed(otherwise)
