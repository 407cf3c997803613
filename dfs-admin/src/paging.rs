//! Lists that may be too long to fetch whole. The cluster sends them in pages.

use std::time::{Duration, Instant};

use clap::Args;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::listing::{PAGE_MAX, Page, Query};
use dfs_common::{Account, TokenId, UserId, VolumeId};

use crate::admin::Admin;
use crate::report;

/// Entries for a caller of the API or the console who names no limit.
pub(crate) const SERVED_USUAL: usize = 100;

/// For such a caller, a search returns what it has found after this long, and where to go on.
const SERVED_TIME: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, Default, Args)]
pub struct PageRequest {
    /// Only those whose name or path contains this text
    #[arg(long, value_name = "TEXT")]
    pub search: Option<String>,
    /// At most this many [default: all; in the API 100, and at most 1000]
    #[arg(long, value_name = "COUNT")]
    pub limit: Option<u32>,
    /// Where to go on, as the page before has said
    #[arg(long, value_name = "CURSOR")]
    pub after: Option<String>,
}

/// The id by which a list is ordered.
pub(crate) trait Cursor: Copy {
    fn read(text: &str) -> Option<Self>;
    fn write(self) -> String;
}

impl Cursor for UserId {
    fn read(text: &str) -> Option<Self> {
        text.parse().ok().map(Self)
    }

    fn write(self) -> String {
        self.0.to_string()
    }
}

impl Cursor for VolumeId {
    fn read(text: &str) -> Option<Self> {
        text.parse().ok().map(Self)
    }

    fn write(self) -> String {
        self.0.to_string()
    }
}

impl Cursor for TokenId {
    fn read(text: &str) -> Option<Self> {
        text.parse().ok()
    }

    fn write(self) -> String {
        self.to_string()
    }
}

impl Cursor for Account {
    fn read(text: &str) -> Option<Self> {
        match text.split_at_checked(1)? {
            ("u", uid) => uid.parse().ok().map(Self::User),
            ("g", gid) => gid.parse().ok().map(Self::Group),
            _ => None,
        }
    }

    fn write(self) -> String {
        match self {
            Self::User(uid) => format!("u{uid}"),
            Self::Group(gid) => format!("g{gid}"),
        }
    }
}

impl PageRequest {
    fn limit(&self, admin: &Admin) -> Outcome<usize> {
        match (self.limit.map(|it| it as usize), admin.is_command()) {
            (None, true) => Ok(usize::MAX),
            (None, false) => Ok(SERVED_USUAL),
            (Some(limit @ 1..), true) | (Some(limit @ 1..=PAGE_MAX), false) => Ok(limit),
            (Some(_), true) => Err(Failure::usage("--limit must be at least 1")),
            (Some(_), false) => Err(Failure::usage(format!(
                "the field \"limit\" must be from 1 to {PAGE_MAX}"
            ))),
        }
    }

    /// Fetches the entries that are asked for, and reports where the list goes on.
    pub(crate) async fn collect<S, C: Cursor, T>(
        &self,
        admin: &Admin,
        set: S,
        fetch: impl AsyncFn(&Query<S, C>) -> Outcome<Page<T, C>>,
    ) -> Outcome<Vec<T>> {
        let (limit, mut query) = (self.limit(admin)?, Query::of(set));
        self.search
            .as_deref()
            .unwrap_or_default()
            .trim()
            .clone_into(&mut query.search);
        if let Some(text) = self.after.as_deref().map(str::trim).filter(|text| !text.is_empty()) {
            let wrong = || Failure::usage(format!("after: {text:?} is not where a page of this list has ended"));
            query.after = Some(C::read(text).ok_or_else(wrong)?);
        }
        let (mut all, began) = (Vec::new(), Instant::now());
        loop {
            query.limit = u32::try_from(limit - all.len()).unwrap_or(u32::MAX);
            let page = fetch(&query).await?;
            all.extend(page.entries);
            let Some(next) = page.next else { return Ok(all) };
            if all.len() >= limit || (!admin.is_command() && began.elapsed() >= SERVED_TIME) {
                report::next_page(next.write());
                return Ok(all);
            }
            query.after = Some(next);
        }
    }
}

/// The same page with views of its entries. Those without one are left out.
pub(crate) fn viewed<T, C, V>(page: Page<T, C>, view: impl FnMut(T) -> Option<V>) -> Page<V, C> {
    Page {
        entries: page.entries.into_iter().filter_map(view).collect(),
        next: page.next,
    }
}
