"""SRT ingest: `transport` receives packets, `mpegts` demultiplexes them, and `tracks` turns their media into FLV tags."""
