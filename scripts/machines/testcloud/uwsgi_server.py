"""Starts uWSGI in this interpreter. Neutron's OVN driver asks uWSGI among how many workers it must share OVN's events."""

import sys

import pyuwsgi

# Neutron would parse uWSGI's arguments as its own.
arguments, sys.argv = sys.argv[1:], sys.argv[:1]
pyuwsgi.run(arguments)
