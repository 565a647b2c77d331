"""Records what a release stores, and reads it back with the build under test."""
