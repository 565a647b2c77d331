//! Derives the web app's brand colours from an accent, with the contrast that WCAG 2.2 requires at level AA.
//!
//! The accent is mixed with black or white, one percent at a time, until it has enough contrast. The surfaces are those
//! of `web/src/styles/base.css`.

use std::fmt;

/// The minimum contrast of text (success criterion 1.4.3), with a margin for other implementations' rounding.
const TEXT_CONTRAST: f64 = 4.55;
/// The minimum contrast of a control with its surroundings (success criterion 1.4.11).
const CONTROL_CONTRAST: f64 = 3.0;

const WHITE: Rgb = Rgb([0xff; 3]);
const BLACK: Rgb = Rgb([0; 3]);
const DARK_CARD: Rgb = Rgb([0x16, 0x16, 0x1c]);
/// `--fill-strong`, each theme's surface that is closest to its text.
const LIGHT_FILL: Rgb = Rgb([0xe7, 0xe7, 0xec]);
const DARK_FILL: Rgb = Rgb([0x2e, 0x2e, 0x38]);

/// An sRGB colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Rgb([u8; 3]);

impl Rgb {
    /// Parses six hexadecimal digits.
    pub(super) fn parse(digits: &str) -> Option<Rgb> {
        let mut channels = [0; 3];
        hex::decode_to_slice(digits, &mut channels).ok()?;
        Some(Rgb(channels))
    }

    fn luminance(self) -> f64 {
        let [red, green, blue] = self.0.map(|channel| {
            let value = f64::from(channel) / 255.0;
            if value <= 0.04045 {
                value / 12.92
            } else {
                ((value + 0.055) / 1.055).powf(2.4)
            }
        });
        0.2126 * red + 0.7152 * green + 0.0722 * blue
    }

    fn contrast(self, other: Rgb) -> f64 {
        let ratio = (self.luminance() + 0.05) / (other.luminance() + 0.05);
        ratio.max(1.0 / ratio)
    }

    fn mix(self, other: Rgb, percent: u16) -> Rgb {
        let channel = |at: usize| (u16::from(self.0[at]) * (100 - percent) + u16::from(other.0[at]) * percent) / 100;
        Rgb(std::array::from_fn(|at| channel(at) as u8))
    }

    /// The closest mix with `target` that has this contrast with each of `surfaces`.
    fn adjusted(self, target: Rgb, surfaces: &[Rgb], contrast: f64) -> Rgb {
        let mut mixes = (0..=100).map(|percent| self.mix(target, percent));
        let found = mixes.find(|mix| surfaces.iter().all(|surface| mix.contrast(*surface) >= contrast));
        found.unwrap_or(target)
    }
}

impl fmt::Display for Rgb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", hex::encode(self.0))
    }
}

/// One theme's brand colours.
struct Palette {
    /// The background of a button, whose text is white.
    brand: Rgb,
    /// The same under the pointer.
    deep: Rgb,
    /// Links and other accented text.
    ink: Rgb,
    /// A tinted surface.
    wash: Rgb,
}

impl Palette {
    fn light(accent: Rgb) -> Palette {
        let (brand, wash) = (accent.adjusted(BLACK, &[WHITE], TEXT_CONTRAST), WHITE.mix(accent, 9));
        Palette {
            brand,
            deep: brand.mix(BLACK, 15),
            ink: brand.adjusted(BLACK, &[LIGHT_FILL, wash], TEXT_CONTRAST),
            wash,
        }
    }

    fn dark(accent: Rgb) -> Palette {
        let brand = Palette::light(accent)
            .brand
            .adjusted(WHITE, &[DARK_CARD], CONTROL_CONTRAST);
        let wash = DARK_CARD.mix(brand, 22);
        Palette {
            brand,
            deep: brand.mix(BLACK, 15),
            ink: accent.adjusted(WHITE, &[DARK_FILL, wash], TEXT_CONTRAST),
            wash,
        }
    }

    fn declarations(&self) -> String {
        let Palette { brand, deep, ink, wash } = self;
        format!("--brand:{brand};--brand-deep:{deep};--brand-ink:{ink};--brand-wash:{wash}")
    }
}

/// The background of a button with white text, for an accent. Both are written as `#rrggbb`.
pub fn button_color(accent: &str) -> Option<String> {
    Rgb::parse(accent.strip_prefix('#')?).map(|accent| Palette::light(accent).brand.to_string())
}

/// The stylesheet of an accent. Its selectors are more specific than the app's, so the order of loading is irrelevant.
pub(super) fn stylesheet(accent: Rgb) -> String {
    let (light, dark) = (
        Palette::light(accent).declarations(),
        Palette::dark(accent).declarations(),
    );
    format!(":root:root,[data-theme=light][data-theme]{{{light}}}\n[data-theme=dark][data-theme]{{{dark}}}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A colour of the app's stylesheet, in the light theme and in the dark one.
    fn token(name: &str) -> Vec<Rgb> {
        let (css, start) = (
            include_str!("../../../../web/src/styles/base.css"),
            format!("  --{name}: #"),
        );
        let values = css.lines().filter_map(|line| line.strip_prefix(start.as_str()));
        values.filter_map(|value| Rgb::parse(value.get(..6)?)).collect()
    }

    #[test]
    fn contrast_matches_the_published_values() {
        assert!((BLACK.contrast(WHITE) - 21.0).abs() < 1e-9);
        assert!((WHITE.contrast(Rgb([0x76; 3])) - 4.54).abs() < 0.01);
    }

    #[test]
    fn every_accent_is_readable_in_both_themes() {
        let surfaces = ["paper", "card", "fill", "fill-strong"].map(token);
        let inks = ["ink", "soft-ink", "faint-ink"].map(token);
        for index in 0..4_096_u16 {
            let accent = Rgb([index >> 8, (index >> 4) & 15, index & 15].map(|digit| digit as u8 * 17));
            for (theme, palette) in [Palette::light(accent), Palette::dark(accent)].into_iter().enumerate() {
                let mut pairs = vec![
                    (WHITE, palette.brand),
                    (WHITE, palette.deep),
                    (palette.ink, palette.wash),
                ];
                pairs.extend(surfaces.iter().map(|surface| (palette.ink, surface[theme])));
                pairs.extend(inks.iter().map(|ink| (ink[theme], palette.wash)));
                for (text, surface) in pairs {
                    assert!(text.contrast(surface) >= 4.5, "{accent}: {text} on {surface}");
                }
                assert!(
                    palette.brand.contrast(surfaces[1][theme]) >= 3.0,
                    "{accent}: a button on a card"
                );
            }
        }
    }

    #[test]
    fn a_readable_accent_is_kept() {
        assert!(stylesheet(Rgb([0x0a, 0x80, 0x48])).contains("[data-theme]{--brand:#0a8048;"));
    }
}
