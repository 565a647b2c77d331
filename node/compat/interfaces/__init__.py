"""Compares the public interfaces of this build with snapshots of the latest release.

Each module covers one interface. It extracts a description from a binary or a source tree, and lists the ways in
which the current build breaks the released description. Additions are not breaks.

`record.py` writes the snapshots of a new release, and `intended.py` lists the breaks that the changelog announces.
"""
