"""Reads the patterns that the hook shares with the controller, which mounts pkg/errortext/error_patterns.txt next to this file."""

import os

with open(os.path.join(os.path.dirname(__file__), "error_patterns.txt"), encoding="utf-8") as file:
    ROWS = [line.strip().partition(" ") for line in file]


def any_of_kind(wanted):
    return "|".join(pattern for kind, _, pattern in ROWS if kind == wanted)


PEER_ERROR_PATTERN = any_of_kind("peer")
NUMBER_PATTERN = any_of_kind("number")
