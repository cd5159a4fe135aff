"""Keeps the settings of the developer's shell away from the tests, which would fail or reach real servers."""
import os

# Variables with the prefix of the product that only the tests and the build read.
OF_THE_TESTS = {f"FENCELOCK_{name}" for name in (
    "BIN", "BUG", "BUILD", "CC", "CROSS_LIBRARIES", "DAEMON", "EMULATOR", "FENCES", "KILL_ROUNDS", "LEADER_KILLS",
    "LOAD", "POWER_ROUNDS", "POWER_SEED", "REDIS_SERVER", "RELEASES", "SDK_THREADS", "SESSIONS", "SLOW_PEER_OPTIONS",
    "TEST_LOGS", "TOOL", "VIEWER")}
REMOVED = "TEST_SETTINGS_REMOVED"


def remove_user_settings():
    """Only in the outermost process: its children keep the settings that a test gives them."""
    if REMOVED not in os.environ:
        os.environ[REMOVED] = "1"
        for name in os.environ.keys() - OF_THE_TESTS:
            if name.startswith("FENCELOCK_"):
                del os.environ[name]
