"""Rushroom's RTMP and SRT gateway (docs/operations/encoders.md).

    rtmp -+-> server -> relay -+-> video (copy or transcode) -+-> whip --> Rushroom
    srt --'                    '-> audio (Opus or silence) ---'

The gateway terminates both protocols itself. A general media server such as MediaMTX holds a stream back to find its
tracks, disconnects an encoder whose audio starts later, and keeps no keyframe for a reader that joins afterwards.

Media moves between the stages as FLV tags, and only ffmpeg child processes decode it.
"""
