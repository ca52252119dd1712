"""Identifies the work of a torchrun. Another torchrun with the same identity is a retry, and only its success erases a failure."""

from __future__ import annotations

import binascii
import re

# A script often picks a new port or rendezvous ID for each try. These match one in an option or an environment variable.
RENDEZVOUS_PATTERN = r"(?i)\0(?:[^\0=]*[-_.])?(?:port[=\0]\d+|rdzv[-_]id[=\0][^\0]*)(?=\0)"
ADDRESS_PATTERN = r"(?i)(\0[^\0=]*(?:endpoint|url|init[-_]method)[=\0][^\0]*):\d+(?=\0)"
# The shell sets these itself. For example, bash lowers SHLVL for the last command of an inline script.
SHELL_VARIABLES = ("_=", "OLDPWD=", "SHLVL=")


def identify_work(command_line: str, directory: str, environment: str) -> str:
    """Returns eight hexadecimal digits. The command line and the environment have the format of /proc."""
    variables = sorted(entry for entry in environment.split("\0") if not entry.startswith(SHELL_VARIABLES))
    text = "\0".join([command_line, directory, *variables, ""])
    text = re.sub(ADDRESS_PATTERN, r"\1", re.sub(RENDEZVOUS_PATTERN, "", text))
    return f"{binascii.crc32(text.encode(errors='replace')):08x}"
