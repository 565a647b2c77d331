"""Rushroom's RTMP and SRT gateway (docs/operations/encoders.md).

    RTMP ----------------------------> server -> relay -+-> video (copy or transcode) -+-> whip --> Rushroom
    SRT --> MediaMTX --loopback RTMP---^                '-> audio (Opus or silence) ---'

The gateway terminates RTMP itself. MediaMTX holds an RTMP stream for 2 s to find its tracks, disconnects an encoder
whose audio starts later, and keeps no keyframe for a reader that joins afterwards.

Media moves between the stages as FLV tags, and only ffmpeg child processes decode it.
"""
