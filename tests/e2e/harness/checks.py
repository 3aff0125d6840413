"""How the harness and other code beside the tests make a test fail."""


class Failed(Exception):
    """What was to be shown does not hold."""


def require(holds: object, otherwise: str) -> None:
    if not holds:
        raise Failed(otherwise)
