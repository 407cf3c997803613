//! The source of an error that stays within its process.
//!
//! An error becomes text only where it crosses the wire or is printed. Until then it keeps its
//! source, so that callers can still inspect the type and the errno.

use std::error::Error;
use std::ops::Deref;
use std::sync::Arc;

type Boxed = Box<dyn Error + Send + Sync>;

/// Any error, or a text where there is no underlying error. Clones share it, because one failure of
/// a disk or a connection is reported to every caller that waited for it.
///
/// As a `#[source]` field it yields the error itself, which can be downcast.
#[derive(Clone, Debug, derive_more::Display)]
pub struct Cause(Arc<dyn Error + Send + Sync>);

#[derive(Debug, thiserror::Error)]
#[error("{text}")]
struct Described {
    text: String,
    source: Boxed,
}

impl Cause {
    /// Reads as `context: source`.
    pub fn context(context: &str, source: impl Into<Boxed>) -> Self {
        let source = source.into();
        Self::described(format!("{context}: {source}"), source)
    }

    /// Reads as `text`, for a source whose own words would not help a user.
    pub fn described(text: impl Into<String>, source: impl Into<Boxed>) -> Self {
        let (text, source) = (text.into(), source.into());
        Self(Arc::new(Described { text, source }))
    }
}

impl<E: Into<Boxed>> From<E> for Cause {
    fn from(error: E) -> Self {
        Self(Arc::from(error.into()))
    }
}

impl Deref for Cause {
    type Target = dyn Error + Send + Sync;

    fn deref(&self) -> &Self::Target {
        &*self.0
    }
}

/// Errors of other crates cannot be compared, so two causes are equal if they read the same.
impl PartialEq for Cause {
    fn eq(&self, other: &Self) -> bool {
        self.to_string() == other.to_string()
    }
}

impl Eq for Cause {}

/// The text of an error, followed by those of its sources. An error that quotes its source has
/// explained itself, so the text ends there.
pub fn with_sources(mut error: &dyn Error) -> String {
    let mut last = error.to_string();
    let mut text = last.clone();
    while let Some(source) = error.source() {
        let next = source.to_string();
        if last.contains(&next) {
            break;
        }
        text = format!("{text}: {next}");
        (error, last) = (source, next);
    }
    text
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[derive(Debug, thiserror::Error)]
    enum Outer {
        #[error("it stopped: {0}; restart it")]
        Quotes(#[source] Cause),
        #[error("it stopped")]
        Silent(#[source] Cause),
    }

    fn full() -> io::Error {
        io::Error::new(io::ErrorKind::StorageFull, "no space")
    }

    #[test]
    fn a_source_keeps_its_type() {
        let kind = |source: &(dyn Error + 'static)| source.downcast_ref::<io::Error>().map(io::Error::kind);
        let direct = Outer::Quotes(full().into());
        assert_eq!(direct.source().and_then(kind), Some(io::ErrorKind::StorageFull));
        let within = Cause::context("writing", full());
        assert_eq!(within.source().and_then(kind), Some(io::ErrorKind::StorageFull));
    }

    #[test]
    fn a_source_is_printed_once() {
        let cause = Cause::context("writing", full());
        let (quotes, silent) = (Outer::Quotes(cause.clone()), Outer::Silent(cause));
        assert_eq!(with_sources(&quotes), "it stopped: writing: no space; restart it");
        assert_eq!(with_sources(&silent), "it stopped: writing: no space");
    }
}
