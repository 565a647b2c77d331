//! Finds the field at which serde refused a JSON body, from the error's line and column.
//!
//! `serde_path_to_error` would compile every request type's deserializer a second time.

/// The position within an object or an array.
enum Step {
    /// `None` until the member's name has been read.
    Member(Option<String>),
    Index(usize),
}

/// A path such as `rates[2].country`. `None` for malformed JSON, and for an error of the body as a whole.
pub(super) fn of_error(error: &serde_json::Error, body: &[u8]) -> Option<String> {
    if !error.is_data() {
        return None;
    }
    let lines = body.split_inclusive(|byte| *byte == b'\n');
    let line_start: usize = lines.take(error.line().saturating_sub(1)).map(<[u8]>::len).sum();
    let mut steps = steps_at_end(body.get(..line_start + error.column())?);
    if let Some(rest) = error.to_string().strip_prefix("missing field `") {
        steps.push(Step::Member(rest.split('`').next().map(String::from)));
    }
    let parts = steps.iter().map(|step| match step {
        Step::Member(Some(name)) => format!(".{name}"),
        Step::Member(None) => String::new(),
        Step::Index(index) => format!("[{index}]"),
    });
    parts.collect::<String>().strip_prefix('.').map(String::from)
}

/// The containers that are open at the end of a prefix of valid JSON.
fn steps_at_end(prefix: &[u8]) -> Vec<Step> {
    let (mut steps, mut bytes) = (Vec::new(), prefix.iter().copied());
    while let Some(byte) = bytes.next() {
        match (byte, steps.last_mut()) {
            (b'{', _) => steps.push(Step::Member(None)),
            (b'[', _) => steps.push(Step::Index(0)),
            (b'}' | b']', _) => drop(steps.pop()),
            (b',', Some(Step::Index(index))) => *index += 1,
            (b',', Some(Step::Member(name))) => *name = None,
            (b'"', Some(Step::Member(name @ None))) => *name = Some(read_string(&mut bytes)),
            (b'"', _) => drop(read_string(&mut bytes)),
            _ => {}
        }
    }
    steps
}

/// Consumes a string up to its closing quote. Escapes are not decoded, because no field's name needs one.
fn read_string(bytes: &mut impl Iterator<Item = u8>) -> String {
    let mut text = Vec::new();
    while let Some(byte) = bytes.next().filter(|byte| *byte != b'"') {
        text.extend(if byte == b'\\' { bytes.next() } else { Some(byte) });
    }
    String::from_utf8_lossy(&text).into_owned()
}

#[cfg(test)]
mod tests {
    use super::of_error;
    use serde::{Deserialize, Serialize};

    #[derive(Debug, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Rate {
        name: String,
        fee: u16,
        #[serde(default)]
        rates: Vec<Rate>,
    }

    #[test]
    fn an_error_names_its_field() {
        for (body, path) in [
            (r#"{"name":"a\",{[","fee":-1}"#, Some("fee")),
            ("{\n\"name\": \"달\",\n\"fee\": 70000,\n\"rates\": []}", Some("fee")),
            (r#"{"name":["a"],"fee":1}"#, Some("name")),
            (r#"{"name":"a"}"#, Some("fee")),
            (r#"{"name":"a","free":1}"#, Some("free")),
            (r#"{"rates":[{"name":"a","fee":1},{"fee":"1"}]}"#, Some("rates[1].fee")),
            (r#"{"rates":[{"name":"a","fee":1},{"fee":1}]}"#, Some("rates[1].name")),
            (r#"{"name":"a","#, None),
        ] {
            let error = serde_json::from_slice::<Rate>(body.as_bytes()).unwrap_err();
            assert_eq!(of_error(&error, body.as_bytes()).as_deref(), path, "{body}");
        }
    }
}
