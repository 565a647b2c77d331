"""Compares the public interfaces of this build with snapshots of each release.

Each module covers one interface. It extracts a description from a binary or a source tree, and lists the ways in
which the current build breaks a released description. Additions and aliases are not breaks.

`record.py` writes the snapshots of a new release.
"""
