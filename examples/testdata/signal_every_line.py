"""Runs a script, and sends it SIGTERM before each line of its main thread once it has a handler for that."""

import os
import runpy
import signal
import sys
from typing import Any


def trace(*_: Any) -> Any:
    if callable(signal.getsignal(signal.SIGTERM)):
        signal.raise_signal(signal.SIGTERM)
    return trace


sys.argv.pop(0)
sys.path.insert(0, os.path.dirname(sys.argv[0]))
sys.settrace(trace)
try:
    runpy.run_path(sys.argv[0], run_name="__main__")
finally:
    sys.settrace(None)  # Python restores the default action while it exits
