//! Sends a table as a download, page by page.

use super::{Cell, SheetWriter};
use axum::{
    body::Body,
    http::header,
    response::{IntoResponse, Response},
};
use futures_util::stream;
use router_core::http::problem::Problem;
use std::io;

/// Some rows of a table. There may be none although more follow.
pub struct RowPage {
    pub rows: Vec<Vec<Cell>>,
    pub is_last: bool,
}

/// Reads a table in pages.
#[erased::boxed]
pub trait RowSource: Send + 'static {
    async fn next_page(&mut self) -> Result<RowPage, Problem>;
}

/// Responds with the file `rushroom-NAME.EXTENSION`. A failure after the first page aborts the response.
pub async fn download<W: SheetWriter>(
    name: &str,
    columns: Vec<&'static str>,
    mut source: impl RowSource,
) -> Result<Response, Problem> {
    // The first page is read before the response starts, so that its failure gets a status code.
    let page = source.next_page().await?;
    let export = Export::<W> {
        source: Box::new(source),
        columns,
        writer: None,
        page,
    };
    let chunks = stream::try_unfold(Some(export), |export| async move {
        match export {
            Some(export) => export.advance().await.map(Some),
            None => Ok(None),
        }
    });
    let disposition = format!("attachment; filename=\"rushroom-{name}.{}\"", W::EXTENSION);
    let headers = [
        (header::CONTENT_TYPE, W::MEDIA_TYPE),
        (header::CONTENT_DISPOSITION, disposition.as_str()),
    ];
    Ok((headers, Body::from_stream(chunks)).into_response())
}

/// An export in progress. It holds one page of rows, and no thread while it waits for the client.
struct Export<W> {
    source: Box<dyn RowSource>,
    columns: Vec<&'static str>,
    /// `None` before the first page.
    writer: Option<W>,
    page: RowPage,
}

impl<W: SheetWriter> Export<W> {
    /// Encodes the page on a blocking thread and reads the next one. Returns the bytes, and the rest of the export.
    async fn advance(mut self) -> io::Result<(Vec<u8>, Option<Export<W>>)> {
        let (writer, columns, page) = (self.writer.take(), self.columns.clone(), self.page);
        let encode = move || -> io::Result<(Vec<u8>, Option<W>)> {
            let mut writer = writer.map_or_else(|| W::new(&columns), Ok)?;
            for row in &page.rows {
                writer.write_row(row)?;
            }
            if page.is_last {
                return Ok((writer.finish()?, None));
            }
            Ok((writer.take_output()?, Some(writer)))
        };
        let (bytes, writer) = erased::spawn_blocking(encode).await??;
        if writer.is_none() {
            return Ok((bytes, None));
        }
        let page = self.source.next_page().await;
        let rest = Export {
            source: self.source,
            columns: self.columns,
            writer,
            page: page.map_err(|problem| io::Error::other(problem.code))?,
        };
        Ok((bytes, Some(rest)))
    }
}
