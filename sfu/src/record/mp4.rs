//! Writes fragmented MP4 (CMAF): an initialization segment, then one fragment per media segment.
//!
//! `mp4-atom` encodes the boxes.

use crate::record::h264;
use forward::Codec;
use forward::codec::sps;
use mp4_atom::esds::{DecoderConfig, DecoderSpecific, EsDescriptor};
use mp4_atom::{
    Audio, Avc1, Avc3, Avcc, Codec as Entry, Dinf, Dops, Dref, DrefEntry, Encode as _, Esds, FourCC, Ftyp, Hdlr, Mdat,
    Mdhd, Mdia, Mfhd, Minf, Moof, Moov, Mp4a, Mvex, Mvhd, Opus, Smhd, Stbl, Stco, Stsd, Tfdt, Tfhd, Tkhd, Traf, Trak,
    Trex, Trun, TrunEntry, TrunSamples, Url, Visual, Vmhd, Vp08, Vp09, VpcC,
};

/// Id of the video track.
const VIDEO: u32 = 1;
/// Id of the audio track.
const AUDIO: u32 = 2;
/// Sample flags for sync and non-sync samples (ISO/IEC 14496-12, 8.8.3.1).
const SYNC: u32 = 0x0200_0000;
const DELTA: u32 = 0x0101_0000;

/// A value does not fit its MP4 box.
#[derive(Debug, thiserror::Error)]
#[error("cannot encode an MP4 box: {0}")]
pub struct BoxError(#[from] mp4_atom::Error);

/// The format of a video track.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Video {
    /// The codec.
    pub codec: Codec,
    /// Width in pixels.
    pub width: u16,
    /// Height in pixels.
    pub height: u16,
    /// H.264 parameter sets. Empty for other codecs.
    pub sets: h264::ParameterSets,
    /// Whether some keyframes carry other parameter sets than `sets`, which needs an `avc3` sample entry (ISO/IEC
    /// 14496-15).
    pub has_varying_sets: bool,
}

impl Video {
    /// Reads the format from a keyframe. Returns `None` if it is malformed or the codec is unsupported.
    pub fn of(codec: Codec, key: &[u8], sets: &h264::ParameterSets) -> Option<Video> {
        let (width, height) = match codec {
            Codec::Vp8 => vp8_size(key)?,
            Codec::Vp9 => vp9_size(key)?,
            Codec::H264 if !sets.pps.is_empty() => sps::size(&sets.sps)?,
            _ => return None,
        };
        let sets = if codec == Codec::H264 {
            sets.clone()
        } else {
            h264::ParameterSets::default()
        };
        Some(Video {
            codec,
            width,
            height,
            sets,
            has_varying_sets: false,
        })
    }

    /// Whether `other` can share this format's initialization segment. VP8 and VP9 carry their size in every keyframe.
    pub fn is_compatible(&self, other: &Video) -> bool {
        self.codec == other.codec && (self.codec != Codec::H264 || self == other)
    }

    /// The codecs string for an HLS playlist (RFC 6381).
    pub fn name(&self) -> String {
        match (self.codec, self.sets.sps.as_slice()) {
            (Codec::H264, [_, profile, flags, level, ..]) => format!("avc1.{profile:02x}{flags:02x}{level:02x}"),
            (Codec::Vp9, _) => "vp09.00.40.08".into(),
            _ => "vp08.00.40.08".into(),
        }
    }

    fn entry(&self) -> Result<Entry, BoxError> {
        let visual = Visual {
            data_reference_index: 1,
            width: self.width,
            height: self.height,
            ..Visual::default()
        };
        let vpcc = VpcC {
            level: 40,
            chroma_subsampling: 1,
            ..VpcC::default()
        };
        Ok(match self.codec {
            Codec::H264 if self.has_varying_sets => Entry::Avc3(Avc3 {
                visual,
                avcc: Avcc::new(&self.sets.sps, &self.sets.pps)?,
                ..Avc3::default()
            }),
            Codec::H264 => Entry::Avc1(Avc1 {
                visual,
                avcc: Avcc::new(&self.sets.sps, &self.sets.pps)?,
                ..Avc1::default()
            }),
            Codec::Vp9 => Entry::Vp09(Vp09 {
                visual,
                vpcc,
                ..Vp09::default()
            }),
            _ => Entry::Vp08(Vp08 {
                visual,
                vpcc,
                ..Vp08::default()
            }),
        })
    }
}

fn vp8_size(key: &[u8]) -> Option<(u16, u16)> {
    let [_, _, _, 0x9d, 0x01, 0x2a, a, b, c, d, ..] = key else {
        return None;
    };
    let size = (
        u16::from_le_bytes([*a, *b]) & 0x3fff,
        u16::from_le_bytes([*c, *d]) & 0x3fff,
    );
    (size.0 > 0 && size.1 > 0).then_some(size)
}

fn vp9_size(key: &[u8]) -> Option<(u16, u16)> {
    // Profile 0, the only one negotiated: a flags byte, the sync code, 4 bits of color config, then 16 bits each for
    // width and height.
    let [first, 0x49, 0x83, 0x42, a, b, c, d, e, ..] = key else {
        return None;
    };
    if first & 0xf4 != 0x80 {
        return None;
    }
    let wide = u64::from_be_bytes([0, 0, 0, *a, *b, *c, *d, *e]) >> 4;
    let size = ((wide >> 16) as u16, wide as u16);
    Some((size.0.checked_add(1)?, size.1.checked_add(1)?))
}

/// The codec of an audio track, which is always stereo at 48 kHz.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AudioCodec {
    Opus,
    /// AAC-LC.
    Aac,
}

impl AudioCodec {
    /// The codecs string for an HLS playlist (RFC 6381).
    pub(crate) fn name(self) -> &'static str {
        match self {
            AudioCodec::Opus => "opus",
            AudioCodec::Aac => "mp4a.40.2",
        }
    }

    fn entry(self) -> Entry {
        let audio = Audio {
            data_reference_index: 1,
            channel_count: 2,
            sample_size: 16,
            sample_rate: 48_000.into(),
        };
        match self {
            AudioCodec::Opus => Entry::Opus(Opus {
                audio,
                dops: Dops {
                    output_channel_count: 2,
                    pre_skip: 0,
                    input_sample_rate: 48_000,
                    output_gain: 0,
                    channel_mapping: None,
                },
                btrt: None,
            }),
            AudioCodec::Aac => Entry::Mp4a(Mp4a {
                audio,
                esds: aac_descriptor(),
                btrt: None,
                taic: None,
            }),
        }
    }
}

/// Describes MPEG-4 audio (ISO/IEC 14496-1, 7.2.6.6): AAC-LC at 48 kHz in stereo (ISO/IEC 14496-3, 1.6.2.1).
fn aac_descriptor() -> Esds {
    let dec_config = DecoderConfig {
        object_type_indication: 0x40,
        stream_type: 5,
        dec_specific: Some(DecoderSpecific {
            profile: 2,
            freq_index: 3,
            chan_conf: 2,
            raw: Vec::new(),
        }),
        ..DecoderConfig::default()
    };
    Esds {
        es_desc: EsDescriptor {
            dec_config,
            ..EsDescriptor::default()
        },
    }
}

/// The tracks of an initialization segment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tracks {
    /// The video format, if there is video.
    pub video: Option<Video>,
    /// Whether there is an Opus track.
    pub audio: bool,
}

impl Tracks {
    /// Tracks that describe the segments of both `self` and `earlier`.
    pub fn join(&self, earlier: &Tracks) -> Tracks {
        let mut video = self.video.clone();
        if let (Some(video), Some(earlier)) = (&mut video, &earlier.video) {
            video.width = video.width.max(earlier.width);
            video.height = video.height.max(earlier.height);
            video.has_varying_sets = earlier.has_varying_sets || video.sets != earlier.sets;
        }
        Tracks {
            video,
            audio: self.audio || earlier.audio,
        }
    }
}

fn track(id: u32, scale: u32, handler: &[u8; 4], minf: Minf, size: (u16, u16)) -> Trak {
    Trak {
        tkhd: Tkhd {
            track_id: id,
            enabled: true,
            in_movie: true,
            volume: u8::from(id == AUDIO).into(),
            width: size.0.into(),
            height: size.1.into(),
            ..Tkhd::default()
        },
        mdia: Mdia {
            mdhd: Mdhd {
                timescale: scale,
                language: "und".into(),
                ..Mdhd::default()
            },
            hdlr: Hdlr {
                handler: FourCC::new(handler),
                name: "Rushroom".into(),
            },
            minf,
        },
        ..Trak::default()
    }
}

fn minf(entry: Entry) -> Minf {
    Minf {
        dinf: Dinf {
            dref: Dref {
                entries: vec![DrefEntry::Url(Url::default())],
            },
        },
        stbl: Stbl {
            stsd: Stsd { codecs: vec![entry] },
            stco: Some(Stco::default()),
            ..Stbl::default()
        },
        ..Minf::default()
    }
}

/// Encodes a recording's initialization segment.
pub fn init(tracks: &Tracks) -> Result<Vec<u8>, BoxError> {
    init_with(tracks.video.as_ref(), tracks.audio.then_some(AudioCodec::Opus))
}

/// Encodes an initialization segment.
pub(crate) fn init_with(video: Option<&Video>, audio: Option<AudioCodec>) -> Result<Vec<u8>, BoxError> {
    let mut trak = Vec::new();
    if let Some(video) = video {
        let minf = Minf {
            vmhd: Some(Vmhd::default()),
            ..minf(video.entry()?)
        };
        trak.push(track(VIDEO, 90_000, b"vide", minf, (video.width, video.height)));
    }
    if let Some(audio) = audio {
        let minf = Minf {
            smhd: Some(Smhd::default()),
            ..minf(audio.entry())
        };
        trak.push(track(AUDIO, 48_000, b"soun", minf, (0, 0)));
    }
    let trex = |track: &Trak| Trex {
        track_id: track.tkhd.track_id,
        default_sample_description_index: 1,
        ..Trex::default()
    };
    let moov = Moov {
        mvhd: Mvhd {
            rate: 1.into(),
            volume: 1.into(),
            next_track_id: AUDIO + 1,
            ..Mvhd::default()
        },
        mvex: Some(Mvex {
            mehd: None,
            trex: trak.iter().map(trex).collect(),
        }),
        trak,
        ..Moov::default()
    };
    let ftyp = Ftyp {
        major_brand: FourCC::new(b"iso6"),
        minor_version: 0,
        compatible_brands: vec![FourCC::new(b"iso6"), FourCC::new(b"cmfc"), FourCC::new(b"mp41")],
    };
    let mut file = Vec::new();
    ftyp.encode(&mut file)?;
    moov.encode(&mut file)?;
    Ok(file)
}

/// A frame with its timing, in the track's timescale and relative to the start of the recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sample {
    /// Decode time.
    pub at: u64,
    /// Presentation time. It differs from the decode time only in a stream with B-frames.
    pub presented_at: u64,
    /// Duration.
    pub duration: u32,
    /// Whether this is a sync sample.
    pub key: bool,
    /// The encoded frame.
    pub data: Vec<u8>,
}

fn traf(id: u32, samples: &[Sample], offset: usize) -> Traf {
    let is_reordered = samples.iter().any(|sample| sample.presented_at != sample.at);
    let entry = |sample: &Sample| TrunEntry {
        duration: Some(sample.duration),
        size: Some(sample.data.len() as u32),
        flags: Some(if sample.key { SYNC } else { DELTA }),
        // Signed offsets (`trun` version 1) keep video and audio aligned without an edit list.
        cts: is_reordered.then_some(sample.presented_at.wrapping_sub(sample.at).cast_signed()),
    };
    Traf {
        tfhd: Tfhd {
            track_id: id,
            default_base_is_moof: true,
            ..Tfhd::default()
        },
        tfdt: Some(Tfdt {
            base_media_decode_time: samples.first().map_or(0, |first| first.at),
        }),
        trun: vec![Trun {
            data_offset: Some(offset as i32),
            samples: TrunSamples::Explicit(samples.iter().map(entry).collect()),
        }],
        ..Traf::default()
    }
}

fn moof(number: u32, tracks: [(u32, &[Sample]); 2], mut offset: usize) -> Result<Vec<u8>, BoxError> {
    let mut moof = Moof {
        mfhd: Mfhd {
            sequence_number: number,
        },
        traf: Vec::new(),
    };
    for (id, samples) in tracks.into_iter().filter(|(_, samples)| !samples.is_empty()) {
        moof.traf.push(traf(id, samples, offset));
        offset += samples.iter().map(|sample| sample.data.len()).sum::<usize>();
    }
    let mut bytes = Vec::new();
    moof.encode(&mut bytes)?;
    Ok(bytes)
}

/// Encodes a media segment (`moof` and `mdat`). `number` starts at 1.
pub fn fragment(number: u32, video: &[Sample], audio: &[Sample]) -> Result<Vec<u8>, BoxError> {
    /// Length of the `mdat` header.
    const HEAD: usize = 8;
    let tracks = [(VIDEO, video), (AUDIO, audio)];
    // Data offsets are relative to the start of the `moof`, so encode it once to learn its length.
    let length = moof(number, tracks, 0)?.len();
    let mut bytes = moof(number, tracks, length + HEAD)?;
    let data = video
        .iter()
        .chain(audio)
        .flat_map(|sample| sample.data.iter().copied())
        .collect();
    Mdat { data }.encode(&mut bytes)?;
    Ok(bytes)
}
