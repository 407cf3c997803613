//! Who works, and who waits.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::{Args, ValueEnum};
use dfs_command::args::seconds_in;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::audit::AUDIT_PATHS_MAX;
use dfs_common::wire::observe::{Question, Relayed};
use schemars::JsonSchema;
use serde::Serialize;

use super::rows::{Names, TopRow, rows};
use super::sources::{Cursor, Sources};
use crate::admin::Admin;
use crate::observe::rows::{Dimension, Order};

/// Names are left out if the leader takes longer.
const PATIENCE: Duration = Duration::from_secs(2);

/// Inodes whose paths are asked for in one look.
const PATHS_MAX: usize = 4 * AUDIT_PATHS_MAX;

#[derive(Debug, Serialize, JsonSchema)]
pub struct TopView {
    /// The figures of the rows are sums over this time.
    pub seconds: u32,
    pub rows: Vec<TopRow>,
}

#[derive(Debug)]
pub struct Top {
    pub sources: Sources,
    pub seconds: u32,
    pub by: Dimension,
    pub order: Order,
    pub filter: Vec<(Dimension, String)>,
    reports: Vec<Relayed>,
    names: Names,
}

#[derive(Debug, Args)]

pub struct TopRequest {
    /// What a row is
    #[arg(long, value_enum, default_value = "user")]
    pub by: Dimension,
    #[arg(long, value_enum, default_value = "waiting")]
    pub sort: Order,
    /// Count only this, such as user=alice or directory=/data; may be given several times
    #[arg(long, value_name = "KIND=NAME", value_parser = condition)]
    pub filter: Vec<(Dimension, String)>,
    /// The figures are those of this many seconds
    #[arg(long, default_value_t = 5, value_parser = seconds_in(1..=60))]
    pub seconds: u32,
}

pub(crate) async fn top(admin: &Admin, request: &TopRequest) -> Outcome<TopView> {
    Ok(Top::begin(admin, request).await?.view())
}

fn condition(text: &str) -> Result<(Dimension, String), String> {
    let parts = text.split_once('=');
    let found = parts.and_then(|(kind, name)| Some((Dimension::from_str(kind, true).ok()?, name.to_owned())));
    found.ok_or_else(|| "not like user=alice; the kinds are those of --by".to_owned())
}

impl Top {
    pub async fn begin(admin: &Admin, request: &TopRequest) -> Outcome<Self> {
        let mut top = Self {
            sources: Sources::of_cluster(admin).await?,
            seconds: request.seconds,
            by: request.by,
            order: request.sort,
            filter: request.filter.clone(),
            reports: Vec::new(),
            names: Names::default(),
        };
        top.look().await;
        if top.reports.is_empty() && !top.sources.silent.is_empty() {
            admin.client().await?.status().await.map_err(Failure::plain)?;
        }
        Ok(top)
    }

    pub async fn look(&mut self) {
        self.reports = self
            .sources
            .relayed(|after| Question::Intervals { after }, &mut Cursor::since(self.seconds))
            .await;
        let _ = tokio::time::timeout(PATIENCE, self.find_names()).await;
    }

    async fn find_names(&mut self) -> Option<()> {
        let admin = self.sources.admin.as_ref()?;
        let users: BTreeSet<_> = self
            .reports
            .iter()
            .filter_map(|it| dfs_common::UserId::of(it.from))
            .collect();
        let users = dfs_common::wire::listing::PrincipalSet::Numbered(users.into_iter().collect());
        self.names.users = admin.principals_in(users).await.ok()?.all;
        let filtered = self.filter.iter().map(|(dimension, _)| *dimension);
        if !filtered.chain([self.by]).any(|it| it == Dimension::Directory) {
            return None;
        }
        let intervals = self.reports.iter().flat_map(|it| &it.report.intervals);
        let inodes: BTreeSet<_> = intervals
            .flat_map(|it| &it.activity)
            .filter_map(|(it, _)| it.inode)
            .collect();
        self.names.paths.retain(|inode, _| inodes.contains(inode));
        let unknown: Vec<_> = inodes
            .into_iter()
            .filter(|inode| !self.names.paths.contains_key(inode))
            .take(PATHS_MAX)
            .collect();
        for inodes in unknown.chunks(AUDIT_PATHS_MAX) {
            let paths = admin.paths_of(inodes.to_vec()).await.ok()?.into_iter();
            let paths = paths.map(|path| path.map(|path| String::from_utf8_lossy(&path).into_owned()));
            self.names.paths.extend(inodes.iter().copied().zip(paths));
        }
        Some(())
    }

    pub fn view(&self) -> TopView {
        let (seconds, rows) = (self.seconds, self.rows());
        TopView { seconds, rows }
    }

    pub fn rows(&self) -> Vec<TopRow> {
        rows(&self.reports, &self.names, (self.by, self.order), &self.filter)
    }
}
