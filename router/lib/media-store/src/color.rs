//! Colour conversion. Renditions carry no profile, so images are converted to sRGB, and HDR and wide-gamut videos to
//! BT.709.

use image::DynamicImage;
use moxcms::{ColorProfile, DataColorSpace, Layout, TransformOptions};

/// Luminance of diffuse white in HDR content (ITU-R BT.2408), which becomes SDR white.
const REFERENCE_WHITE_NITS: f64 = 203.0;
/// Brighter highlights are clipped.
const PEAK_NITS: f64 = 1_000.0;
/// Tone mapping leaves light below this fraction of white unchanged, so that an item keeps its colours.
const KNEE: f64 = 0.7;

/// A colour description in the code points of ITU-T H.273.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cicp {
    pub(crate) primaries: u32,
    pub(crate) transfer: u32,
}

impl Cicp {
    const UNSPECIFIED: u32 = 2;
    const BT2020: u32 = 9;
    const DISPLAY_P3: u32 = 12;
    const PQ: u32 = 16;
    const HLG: u32 = 18;

    /// Parses ffmpeg's names. Those that need no conversion count as unspecified.
    pub(crate) fn from_names(primaries: &str, transfer: &str) -> Cicp {
        Cicp {
            primaries: match primaries {
                "bt2020" => Cicp::BT2020,
                "smpte432" => Cicp::DISPLAY_P3,
                _ => Cicp::UNSPECIFIED,
            },
            transfer: match transfer {
                "smpte2084" => Cicp::PQ,
                "arib-std-b67" => Cicp::HLG,
                _ => Cicp::UNSPECIFIED,
            },
        }
    }

    pub(crate) fn is_hdr(self) -> bool {
        matches!(self.transfer, Cicp::PQ | Cicp::HLG)
    }

    /// The profile of an SDR image. `None` if it can be shown as sRGB.
    pub(crate) fn profile(self) -> Option<ColorProfile> {
        match self.primaries {
            Cicp::BT2020 => Some(ColorProfile::new_bt2020()),
            Cicp::DISPLAY_P3 => Some(ColorProfile::new_display_p3()),
            _ => None,
        }
    }

    /// An ffmpeg filter chain that converts to sRGB. `None` if no conversion is needed.
    pub(crate) fn ffmpeg_filter(self) -> Option<String> {
        let primaries = match self.primaries {
            Cicp::DISPLAY_P3 => "smpte432",
            Cicp::BT2020 => "bt2020",
            _ if self.is_hdr() => "bt2020",
            _ => return None,
        };
        let peak = PEAK_NITS / REFERENCE_WHITE_NITS;
        let tone_map = format!("tonemap=mobius:param={KNEE}:peak={peak:.2}:desat=0,");
        let (transfer, tone_map) = match self.transfer {
            Cicp::PQ => ("smpte2084", tone_map.as_str()),
            Cicp::HLG => ("arib-std-b67", tone_map.as_str()),
            _ => ("iec61966-2-1", ""),
        };
        // zscale's approximate gamma applies HLG's system gamma to each channel instead of to luminance, which
        // oversaturates. The side data holds HDR metadata, which the encoder would copy.
        Some(format!(
            "format=gbrp16le,setparams=range=pc:colorspace=gbr:color_primaries={primaries}:color_trc={transfer},\
             zscale=t=linear:p=bt709:npl={REFERENCE_WHITE_NITS}:agamma=0,format=gbrpf32le,{tone_map}\
             zscale=t=iec61966-2-1,format=gbrp,sidedata=mode=delete"
        ))
    }
}

/// Converts an image from `profile` to sRGB. `None` if the profile does not fit the image or cannot be applied, in
/// which case browsers ignore it too.
pub(crate) fn to_srgb(image: &DynamicImage, profile: &ColorProfile) -> Option<DynamicImage> {
    let (has_color, has_alpha) = (image.color().has_color(), image.color().has_alpha());
    let (source, from) = match (profile.color_space, has_alpha) {
        (DataColorSpace::Rgb, false) => (image.to_rgb8().into_raw(), Layout::Rgb),
        (DataColorSpace::Rgb, true) => (image.to_rgba8().into_raw(), Layout::Rgba),
        (DataColorSpace::Gray, false) if !has_color => (image.to_luma8().into_raw(), Layout::Gray),
        (DataColorSpace::Gray, true) if !has_color => (image.to_luma_alpha8().into_raw(), Layout::GrayAlpha),
        _ => return None,
    };
    let to = if has_alpha { Layout::Rgba } else { Layout::Rgb };
    let transform = profile
        .create_transform_8bit(from, &ColorProfile::new_srgb(), to, TransformOptions::default())
        .ok()?;
    let (w, h) = (image.width(), image.height());
    let mut pixels = vec![0; w as usize * h as usize * (3 + usize::from(has_alpha))];
    transform.transform(&source, &mut pixels).ok()?;
    if has_alpha {
        image::RgbaImage::from_raw(w, h, pixels).map(DynamicImage::ImageRgba8)
    } else {
        image::RgbImage::from_raw(w, h, pixels).map(DynamicImage::ImageRgb8)
    }
}
