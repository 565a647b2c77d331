//! Finds the room and the key in an encoder's URL or SRT stream ID.
//!
//! A stream key is the token `rr1.ROOM.KEY`, which may stand anywhere, because encoders reshape what surrounds it.
//!
//! Room and key end up in HTTP requests, so their characters and lengths are restricted.

const MAX_ROOM_BYTES: usize = 64;
const MAX_KEY_BYTES: usize = 256;
const TOKEN_PREFIX: &str = "rr1.";
/// A token's key is `SELLER.TIME.TIME.SIGNATURE`. The fixed length tells its end from what an encoder appends.
const SIGNATURE_BYTES: usize = 43;

/// Splits `text` after its leading letters, digits and `symbols`, of which there must be 1 to `max_bytes`.
fn split_word<'a>(text: &'a str, symbols: &str, max_bytes: usize) -> Option<(&'a str, &'a str)> {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && !symbols.contains(c));
    let end = end.unwrap_or(text.len());
    (1..=max_bytes).contains(&end).then(|| text.split_at(end))
}

fn split_room(text: &str) -> Option<(&str, &str)> {
    split_word(text, "_-", MAX_ROOM_BYTES)
}

/// The texts that follow each `rr1.` in `url`.
fn candidates(url: &str) -> impl Iterator<Item = &str> {
    url.match_indices(TOKEN_PREFIX)
        .map(|(at, _)| &url[at + TOKEN_PREFIX.len()..])
}

pub(super) fn room_and_key(url: &str) -> Option<(&str, &str)> {
    candidates(url).find_map(token)
}

fn token(text: &str) -> Option<(&str, &str)> {
    let (room, rest) = split_room(text)?;
    let key = rest.strip_prefix('.')?;
    let (word, _) = split_word(key, "_-.", usize::MAX)?;
    let fields: Vec<&str> = word.splitn(4, '.').collect();
    let [_, first_time, second_time, signature] = fields[..] else {
        return None;
    };
    let has_times = [first_time, second_time].iter().all(|time| time.parse::<u64>().is_ok());
    let key = word.get(..word.len() - signature.len() + SIGNATURE_BYTES)?;
    (has_times && key.len() <= MAX_KEY_BYTES).then_some((room, key))
}

/// The room that a URL with a missing or garbled key is meant for.
pub(super) fn room(url: &str) -> Option<&str> {
    candidates(url).find_map(split_room).map(|(room, _)| room)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_found_wherever_an_encoder_puts_it() {
        let key = format!("ann.17.99.{}", "-s".repeat(22).split_off(1));
        let token = format!("rr1.a.{key}");
        for shape in [
            "TOKEN",
            "rtmp://rr1.example.com/live/TOKEN/TOKEN",
            "live/TOKEN_720p?x=1",
            "liveTOKEN.flv",
            "#!::bmd_uuid=1,bmd_name=Studio,u=TOKEN",
            "#!::r=TOKEN,m=publish",
        ] {
            let url = shape.replace("TOKEN", &token);
            assert_eq!(room_and_key(&url), Some(("a", key.as_str())), "{shape}");
        }
        let truncated = format!("live/{}", &token[..40]);
        assert_eq!((room_and_key(&truncated), room(&truncated)), (None, Some("a")));
    }

    #[test]
    fn other_characters_and_lengths_are_refused() {
        let signature = "s".repeat(SIGNATURE_BYTES);
        let (long_room, long_seller) = ("a".repeat(MAX_ROOM_BYTES + 1), "k".repeat(MAX_KEY_BYTES));
        for start in [
            "rr1..ann.17.99",
            "rr1./../a.ann.17.99",
            "rr1.a -i.ann.17.99",
            "rr1.a.ann\r\nHost: x.17.99",
            "rr1.é.ann.17.99",
            "rr1.a.ann.17",
            "live/a?key=ann.17.99",
            &format!("rr1.{long_room}.ann.17.99"),
            &format!("rr1.a.{long_seller}.17.99"),
        ] {
            assert_eq!(room_and_key(&format!("{start}.{signature}")), None, "{start}");
        }
    }

    #[test]
    fn a_garbled_url_may_still_name_its_room() {
        assert_eq!(room("rtmp://host/live/rr1.a/ann"), Some("a"));
        assert_eq!(room("live/rr1..ann"), None);
    }
}
