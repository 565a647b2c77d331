"""`make bench-report`: measures the headline figures, and writes them into the docs. See chaos/bench/README.md."""
