"""Makes Python write its output line by line, and then imports the `sitecustomize` that this module hides.

PYTHONUNBUFFERED alone writes each argument of `print` separately, so the lines of different threads would mix.
"""

import os
import sys

for stream in (sys.stdout, sys.stderr):
    if hasattr(stream, "reconfigure"):
        stream.reconfigure(line_buffering=True, write_through=False)

sys.path[:] = [folder for folder in sys.path if folder != os.path.dirname(__file__)]
this_module = sys.modules.pop(__name__)
try:
    __import__(__name__)
except ImportError:
    sys.modules[__name__] = this_module
