"""Imported first, so that Windows gets a sentence instead of a missing attribute of `time`."""

import platform

if platform.system() == "Windows":
    raise ImportError("the package quorate does not support Windows; use WSL or a Linux container")
