//! Finds the room and the key in an encoder's URL or SRT stream ID.
//!
//! A stream key is the token `rr1.ROOM.KEY`, which may stand anywhere, because encoders reshape what surrounds it. Keys
//! from release 0.5.0 and earlier have the form `live/ROOM?key=KEY`.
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

fn split_room(path: &str) -> Option<(&str, &str)> {
    split_word(path.trim_start_matches('/'), "_-", MAX_ROOM_BYTES)
}

/// The texts that follow `prefix` in `url`.
fn after<'a>(url: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    url.match_indices(prefix).map(|(at, prefix)| &url[at + prefix.len()..])
}

pub(super) fn room_and_key(url: &str) -> Option<(&str, &str)> {
    after(url, TOKEN_PREFIX).find_map(token).or_else(|| path_and_query(url))
}

fn token(text: &str) -> Option<(&str, &str)> {
    let (room, rest) = split_word(text, "_-", MAX_ROOM_BYTES)?;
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

fn path_and_query(url: &str) -> Option<(&str, &str)> {
    let path = match url.strip_prefix("rtmp://").or_else(|| url.strip_prefix("rtmps://")) {
        Some(rest) => rest.split_once('/')?.1,
        None => url.strip_prefix('/').unwrap_or(url),
    };
    let (room, query) = split_room(path.strip_prefix("live/")?)?;
    query.strip_prefix('?')?.split('&').find_map(|parameter| {
        let (key, rest) = split_word(parameter.strip_prefix("key=")?, "_-.", MAX_KEY_BYTES)?;
        (rest.starts_with('/') || rest.trim_ascii().is_empty()).then_some((room, key))
    })
}

/// The room that a URL with a missing or garbled key is meant for.
pub(super) fn room(url: &str) -> Option<&str> {
    let mut paths = after(url, TOKEN_PREFIX).chain(after(url, "live/"));
    paths.find_map(split_room).map(|(room, _)| room)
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
    fn the_url_may_be_split_anywhere() {
        for url in [
            "live/a?key=k.1",
            "/live/a?key=k.1 \n",
            "live//a?x=1&key=k.1&y",
            "live/a?key=k.1/",
            "rtmps://host:1/live/a?key=k.1/a",
        ] {
            assert_eq!(room_and_key(url), Some(("a", "k.1")), "{url}");
        }
    }

    #[test]
    fn other_characters_are_refused() {
        for url in [
            "live/a",
            "live/a?key=",
            "live/../a?key=k",
            "live/a -i?key=k",
            "live/a?key=k\r\nHost: x",
            "live/é?key=k",
        ] {
            assert_eq!(room_and_key(url), None, "{url}");
        }
        assert_eq!(room_and_key(&format!("live/a?key={}", "k".repeat(257))), None);
    }

    #[test]
    fn a_garbled_url_may_still_name_its_room() {
        assert_eq!(room("rtmp://host/live/a/key=k"), Some("a"));
        assert_eq!(room("live/?key=k"), None);
    }
}
