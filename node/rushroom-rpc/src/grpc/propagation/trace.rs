//! Propagates trace context between nodes as a W3C `traceparent`, for sampled traces only.
//!
//! Most bids are not sampled. They carry no context and open no span on the receiving node.

use opentelemetry::trace::{SpanContext, SpanId, TraceContextExt as _, TraceFlags, TraceId, TraceState};
use tonic::Request;
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt as _;

/// The current span's context as a `traceparent`; empty if it isn't sampled.
pub(in crate::grpc) fn current() -> String {
    let context = Span::current().context();
    let span = context.span();
    let span = span.span_context();
    if span.is_valid() && span.is_sampled() {
        format!("00-{}-{}-01", span.trace_id(), span.span_id())
    } else {
        String::new()
    }
}

/// Makes `span` a child of the sender's span. A malformed `traceparent` is ignored.
pub(in crate::grpc) fn set_parent(span: &Span, traceparent: &str) {
    if let Some(remote) = parse(traceparent) {
        let _ = span.set_parent(opentelemetry::Context::new().with_remote_span_context(remote));
    }
}

/// Adds the current span's context to a request's metadata.
pub(in crate::grpc) fn inject<T>(mut request: Request<T>) -> Request<T> {
    let traceparent = current();
    if !traceparent.is_empty()
        && let Ok(value) = traceparent.parse()
    {
        request.metadata_mut().insert("traceparent", value);
    }
    request
}

/// Opens a span below the one in a request's metadata, if it has one.
pub(in crate::grpc) fn extract<T>(request: &Request<T>, open: impl FnOnce() -> Span) -> Span {
    let traceparent = request.metadata().get("traceparent");
    match traceparent.and_then(|value| value.to_str().ok()) {
        Some(traceparent) => {
            let span = open();
            set_parent(&span, traceparent);
            span
        }
        None => Span::none(),
    }
}

fn parse(text: &str) -> Option<SpanContext> {
    let mut parts = text.split('-');
    let (version, trace, span, flags) = (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
    if version != "00" || parts.next().is_some() || trace.len() != 32 || span.len() != 16 || flags.len() != 2 {
        return None;
    }
    let flags = TraceFlags::new(u8::from_str_radix(flags, 16).ok()?);
    let (trace, span) = (TraceId::from_hex(trace).ok()?, SpanId::from_hex(span).ok()?);
    let context = SpanContext::new(trace, span, flags, true, TraceState::default());
    context.is_valid().then_some(context)
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn only_a_valid_traceparent_parses() {
        let good = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        assert!(parse(good).is_some_and(|c| c.is_sampled() && c.is_remote()));
        for bad in [
            "",
            "00",
            "01-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
            "00-zz-b7-01",
            &format!("{good}-x"),
        ] {
            assert!(parse(bad).is_none(), "{bad}");
        }
        assert!(parse("00-00000000000000000000000000000000-b7ad6b7169203331-01").is_none());
    }
}
