"""Serves one WSGI application on loopback.

usage: wsgi.py MODULE:NAME PORT [arguments that the application looks for]
       wsgi.py MODULE:FUNCTION() PORT [the same]
       wsgi.py paste:FILE PORT
"""

import importlib
import os
import sys

from waitress import serve

where, port = sys.argv[1:3]
sys.argv = sys.argv[:1] + sys.argv[3:]
module, _, name = where.partition(":")
if module == "paste":
    from paste import deploy

    application = deploy.loadapp(f"config:{name}")
elif name.endswith("()"):
    application = getattr(importlib.import_module(module), name[:-2])()
else:
    application = getattr(importlib.import_module(module), name)
serve(application, listen=f"127.0.0.1:{port}", threads=int(os.environ.get("WSGI_THREADS", "8")))
