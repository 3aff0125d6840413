"""The shell of a person who follows a page of the manual."""

import subprocess
import time
from pathlib import Path

from manual import commands


class Shell:
    def __init__(self, page: str, folder: Path, env: dict[str, str], words: dict[str, str]) -> None:
        """`words` are what a reader puts in place of the page's capitals."""
        self.page, self.folder, self.env, self.words = page, folder, env, words

    def written(self, line: str) -> str:
        for capitals, word in self.words.items():
            line = line.replace(capitals, word)
        return line

    def attempt(self, line: str, given: str = "") -> subprocess.CompletedProcess[str]:
        line, began = self.written(line), time.monotonic()
        done = subprocess.run(
            ["bash", "-o", "pipefail", "-ec", line],
            cwd=self.folder,
            env=self.env,
            input=given,
            text=True,
            capture_output=True,
            timeout=900,
        )
        if not line.endswith("-o json"):
            print(f"$ {line}\n{done.stderr}{done.stdout}", end="")
            print(f"[exit {done.returncode} after {time.monotonic() - began:.0f} s]", flush=True)
        return done

    def run(self, line: str, given: str = "") -> str:
        """All that it prints; it must succeed."""
        done = self.attempt(line, given)
        assert done.returncode == 0, done.stderr
        return done.stderr + done.stdout

    def refused(self, line: str) -> str:
        done = self.attempt(line)
        assert done.returncode != 0, done.stdout
        return done.stderr + done.stdout

    def follow(self, heading: str) -> str:
        """Runs all commands of that section of the manual."""
        return "".join(map(self.run, commands(heading, self.page)))
