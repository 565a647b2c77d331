"""The settings with which the recorder starts the encoder gateway. A snapshot repeats them beside their outcomes.

`{cluster}` stands for the URL of a mock cluster, and `{files}` for the directory that `gateway.py` prepares.
"""

from .snapshot import Json

REQUIRED = {"RUSHROOM_URL": "{cluster}", "WHIP_FFMPEG": "{files}/ffmpeg"}
CERTIFICATE = {"MTX_RTMPSERVERCERT": "{files}/cert.pem", "MTX_RTMPSERVERKEY": "{files}/key.pem"}
PASSPHRASE = {"MTX_PATHDEFAULTS_SRTPUBLISHPASSPHRASE": "test-only-passphrase"}
# It has the form of a stream key, and no cluster accepts it.
KEY = f"rr1.lot-1.seller.1.2.{'x' * 43}"
RTMP_PATH = f"live/{KEY}"
SRT_URL = f"srt://127.0.0.1:8890?streamid={KEY}"


def _case(*publish: str, **variables: str) -> Json:
    return {"variables": REQUIRED | variables, "publish": publish, "signal": "SIGINT"}


CASES = {
    "defaults": _case(f"rtmp://127.0.0.1/{RTMP_PATH}", SRT_URL),
    "SIGTERM": _case() | {"signal": "SIGTERM"},
    "no URL": _case() | {"variables": {"WHIP_FFMPEG": "{files}/ffmpeg"}},
    "URL with a slash": _case(f"rtmp://127.0.0.1/{RTMP_PATH}", RUSHROOM_URL="{cluster}/"),
    "URL with a path": _case(RUSHROOM_URL="{cluster}/api"),
    "ffmpeg on the PATH": _case() | {"variables": {"RUSHROOM_URL": "{cluster}", "PATH": "{files}:/usr/bin:/bin"}},
    "absent ffmpeg": _case(WHIP_FFMPEG="{files}/absent"),
    "budget": _case(GATEWAY_TRANSCODE_CORES="1", GATEWAY_TRANSCODE_STREAMS="3"),
    "no transcoding": _case(GATEWAY_TRANSCODE_CORES="0"),
    "invalid cores": _case(GATEWAY_TRANSCODE_CORES="many"),
    "invalid streams": _case(GATEWAY_TRANSCODE_STREAMS="many"),
    "own addresses": _case(
        MTX_RTMPADDRESS="127.0.0.1:2935",
        MTX_RTMPSADDRESS=":2936",
        MTX_SRTADDRESS="127.0.0.1:9890",
        MTX_RTMPENCRYPTION="optional",
        **CERTIFICATE,
    ),
    "invalid address": _case(MTX_RTMPADDRESS="1935"),
    # A gateway that has served a stream has opened all the listeners that it is going to.
    **{f"MTX_RTMP={value}": _case(SRT_URL, MTX_RTMP=value) for value in ("no", "false")},
    **{f"MTX_SRT={value}": _case(f"rtmp://127.0.0.1/{RTMP_PATH}", MTX_SRT=value) for value in ("no", "false")},
    **{
        f"MTX_RTMPENCRYPTION={value}": _case(MTX_RTMPENCRYPTION=value, **CERTIFICATE)
        for value in ("no", "false", "optional", "yes", "true", "invalid")
    },
    "RTMPS": _case(f"rtmps://127.0.0.1:1936/{RTMP_PATH}", MTX_RTMPENCRYPTION="strict", **CERTIFICATE),
    "RTMPS without a certificate": _case(MTX_RTMPENCRYPTION="strict"),
    "SRT with the passphrase": _case(f"{SRT_URL}&passphrase=test-only-passphrase", **PASSPHRASE),
    "SRT without the passphrase": _case(SRT_URL, **PASSPHRASE),
}
