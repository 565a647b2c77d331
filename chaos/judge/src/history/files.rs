//! Reads and writes history files. Each record that is read keeps its file and line number, so that a violation can be
//! reported with the lines that show it.

use super::Record;
use std::{io::Write, path::Path};

/// The file and line of a record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Location {
    /// Index of the file in reading order, from 0.
    pub file: u32,
    /// Line number, from 1.
    pub line: u32,
}

/// A record with its location.
#[derive(Clone, Debug)]
pub struct Located<T> {
    /// Where the record was read.
    pub location: Location,
    /// The record.
    pub record: T,
}

/// The records of one run, read from one or more files.
#[derive(Debug, Default)]
pub struct History {
    names: Vec<String>,
    texts: Vec<String>,
    /// Per file, the byte offset of each line, so that lines can be quoted without storing them twice.
    line_offsets: Vec<Vec<usize>>,
    /// All records, in file order.
    pub records: Vec<Located<Record>>,
    /// Lines that failed to parse, with the error.
    pub parse_errors: Vec<(Location, String)>,
}

impl History {
    /// Reads files as one history.
    pub fn read<P: AsRef<Path>>(paths: &[P]) -> std::io::Result<History> {
        let mut history = History::default();
        for path in paths {
            let name = path.as_ref().display().to_string();
            let text = std::fs::read_to_string(path)
                .map_err(|error| std::io::Error::new(error.kind(), format!("reading {name}: {error}")))?;
            history.add(&name, text);
        }
        Ok(history)
    }

    /// Builds a history in memory.
    pub fn of(records: &[Record]) -> History {
        let mut text = String::new();
        for record in records {
            text.push_str(&serde_json::to_string(record).unwrap_or_default());
            text.push('\n');
        }
        let mut history = History::default();
        history.add("generated", text);
        history
    }

    pub(super) fn add(&mut self, name: &str, text: String) {
        let file = self.texts.len() as u32;
        let mut line_offsets = Vec::new();
        let mut start = 0;
        for (n, line) in text.split_inclusive('\n').enumerate() {
            line_offsets.push(start);
            start += line.len();
            let location = Location {
                file,
                line: n as u32 + 1,
            };
            match line.trim() {
                "" => {}
                line => match serde_json::from_str(line) {
                    Ok(record) => self.records.push(Located { location, record }),
                    Err(error) => self.parse_errors.push((location, error.to_string())),
                },
            }
        }
        self.names.push(name.into());
        self.texts.push(text);
        self.line_offsets.push(line_offsets);
    }

    /// Formats a line as `file:line: text`.
    pub fn show(&self, location: Location) -> String {
        let (file, n) = (location.file as usize, location.line as usize - 1);
        let line = self.line_offsets.get(file).and_then(|line_offsets| {
            let (from, text) = (*line_offsets.get(n)?, &self.texts[file]);
            let to = line_offsets.get(n + 1).copied().unwrap_or(text.len());
            Some(text[from..to].trim_end())
        });
        let name = self.names.get(file).map_or("?", String::as_str);
        format!("{name}:{}: {}", location.line, line.unwrap_or("?"))
    }
}

/// A buffered writer of history files.
pub struct Writer {
    file: std::io::BufWriter<std::fs::File>,
}

impl Writer {
    /// Creates or truncates `path`.
    pub fn create(path: &Path) -> std::io::Result<Writer> {
        Ok(Writer {
            file: std::io::BufWriter::with_capacity(1 << 20, std::fs::File::create(path)?),
        })
    }

    /// Appends a record.
    pub fn write(&mut self, record: &Record) -> std::io::Result<()> {
        serde_json::to_writer(&mut self.file, record)?;
        self.file.write_all(b"\n")
    }

    /// Flushes and syncs the file.
    pub fn finish(mut self) -> std::io::Result<()> {
        self.file.flush()?;
        self.file.get_ref().sync_all()
    }
}
